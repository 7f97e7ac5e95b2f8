# The tiers and parts of `./run test`: which suites each runs, and how their results are counted. ./run includes this file.
# shellcheck shell=bash disable=SC2154,SC2034 # ./run has the build's functions and variables

# The lab's parts are those of tests/lab/areas.py.
readonly lab_parts=(cluster services network storage conversion protected_host snapshots operating upgrades old_releases)
readonly parts=(units simulator sanitizers "${lab_parts[@]}" engines chaos)
readonly test_usage='[--changed [COMMIT]] | [--full | --long] [--part NAME] [--only SUITE] [--list], each with [--resume]'
readonly without_clocks=alerts,base,compose,engine,failover,gossip,membership,models,node,placement,state,sim,sim_chaos,sim_fates,sim_operations

# What was asked for.
full=''
only=''
listing='' # names the suites instead of running them
chosen=()  # parts
long=()
changed=()
resume=()

passed=0
failed=0
skipped=0
earlier=0 # of those that have passed
failed_logs=()

# Counting

log_of() { say "$logs/${1//[^a-zA-Z0-9]/-}.log"; }

# Adds the suite's own closing line to the totals; a suite without one counts as one.
count() {
  local log=$1 status=$2 line
  [[ $status -eq 0 ]] || failed_logs+=("$log")
  line=$(grep -E '^[0-9]+ passed in an earlier run$' "$log" || say 0)
  earlier=$((earlier + ${line%% *}))
  line=$(grep -E '^[0-9]+ passed, [0-9]+ failed' "$log" | tail -n 1 || true)
  if [[ $line =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed(,\ ([0-9]+)\ skipped)? ]]; then
    skipped=$((skipped + ${BASH_REMATCH[4]:-0}))
    passed=$((passed + BASH_REMATCH[1]))
    failed=$((failed + BASH_REMATCH[2]))
    if [[ $status -ne 0 && ${BASH_REMATCH[2]} -eq 0 ]]; then failed=$((failed + 1)); fi
  elif [[ $status -eq 0 ]]; then passed=$((passed + 1))
  else failed=$((failed + 1)); fi
}

totals() {
  if ((earlier)); then say "$earlier passed in an earlier run"; fi
  if ((skipped)); then say "$passed passed, $failed failed, $skipped skipped"; else say "$passed passed, $failed failed"; fi
}

# Running a suite

# The function that builds what the next suites run, if any, and the program on which their passes depend.
builder=''
program=''
declare -A built=()
needs() { builder=${1:-} program=${2:-}; }

# Whether the suite is to run. Its build runs first, once. If that fails, so does each suite that needs it.
ready() {
  if [[ -n $listing ]]; then say "$1"; return 1; fi
  [[ $1 == *"$only"* ]] || return 1
  [[ -n $builder ]] || return 0
  if [[ -z ${built[$builder]:-} ]]; then
    if "$builder"; then built[$builder]=yes; else built[$builder]=no; fi
  fi
  [[ ${built[$builder]} == no ]] || return 0
  printf '%-44s FAILED  its build has failed\n' "$1"
  failed=$((failed + 1))
  return 1
}

# suite NAME COMMAND...: a step that is a test. It never ends the run.
suite() {
  local status=0
  ready "$1" || return 0
  step "$@" || status=$?
  count "$(log_of "$1")" "$status"
}

# The same, shown as it goes.
loud_suite() {
  local name=$1 status=0
  shift
  ready "$name" || return 0
  mkdir -p "$logs"
  say "$name"
  "$@" </dev/null 2>&1 | tee "$(log_of "$name")" | sed -u -E '/^[0-9]+ passed(, [0-9]+ failed| in an earlier run)/d; s/^/    /' || status=$?
  count "$(log_of "$name")" "$status"
}

# noted suite|loud_suite NAME COMMAND...: notes a pass for --resume. The runners of the lab and the unit tests note each of theirs.
noted() {
  local name=$2 before=$passed troubles=$((failed + skipped)) pass
  ready "$name" || return 0
  pass=$(python3 tests/passes.py "$name" ${program:+"$program"})
  if [[ ${#resume[@]} -gt 0 && -s $pass ]]; then
    printf '%-44s passed in an earlier run\n' "$name"
    passed=$((passed + $(<"$pass")))
    earlier=$((earlier + passed - before))
    return 0
  fi
  rm -f "$pass"
  "$@"
  if ((failed + skipped == troubles)); then
    mkdir -p "${pass%/*}"
    say $((passed - before)) >"$pass"
  fi
}

# Suites that do not depend on the clock run beside the others, in the processor time that those leave.
beside=''
begin_beside() {
  # To be idle among the processes of its session is not enough where the kernel gives each session its share.
  # shellcheck disable=SC2016
  setsid bash -c 'echo 19 >/proc/self/autogroup; chrt --idle --pid 0 $$; exec "$@"' _ ./run "$@" >"$logs/beside.log" 2>&1 </dev/null &
  beside=$!
  trap 'kill -- "-$beside" 2>/dev/null' EXIT
}
end_beside() {
  local status=0
  say "waits for what ran beside it: tail -f $logs/beside.log"
  wait "$beside" || status=$?
  trap - EXIT
  grep -v '^[0-9]* passed' "$logs/beside.log" || true
  count "$logs/beside.log" "$status"
}

# What the suites run

# All but the benchmarks' programs.
build_tests() {
  local targets=(src/kith tests/sim/sim_run meson-test-prereq)
  build
}

build_sim_run() {
  local targets=(tests/sim/sim_run)
  build
}

build_for_lab() { [[ -n ${KITH_BINARY:-} ]] || build_binary; }

# By the other compiler: its warnings are errors too. With what the fuzzers need, so that all is compiled once.
compile_sanitized() {
  local targets=(meson-test-prereq)
  CC='ccache clang-19' CXX='ccache clang++-19' CXX_LD=lld-19 \
    compile build-sanitized -Dlink=dynamic -Dbuildtype=debug -Doptimization=1 \
    -Dstrip=false -Db_sanitize=address,undefined -Db_lundef=false -Dfuzz=true
}
build_sanitized() { step 'build: sanitizers' compile_sanitized; }

check_static_pie() {
  local kith
  kith=$(binary) || { say 'there is no kith in build/'; return 1; }
  readelf -h "$kith" | grep -q 'Type:.*DYN' || { say "$kith is not position independent"; return 1; }
  if readelf -l "$kith" | grep -q 'INTERP'; then say "$kith wants a dynamic loader"; return 1; fi
  if readelf -d "$kith" | grep -q 'NEEDED'; then say "$kith wants shared libraries"; return 1; fi
  say "$kith: static-pie"
}

check_format() {
  git ls-files -z '*.cc' '*.h' | xargs -0 -n 200 -P "$(nproc)" clang-format --dry-run -Werror
}

check_web_client() {
  (cd src/dashboard/web && npm ci --ignore-scripts --prefer-offline --no-audit --no-fund && npm run check) || return
  esbuild tests/dashboard/web_test.js --bundle --platform=node --outfile=build/web_test.cjs && node build/web_test.cjs
}

units() { python3 tests/units.py "$@" "${resume[@]}"; }
sanitized_units() {
  ASAN_OPTIONS=detect_leaks=1:abort_on_error=0 UBSAN_OPTIONS=halt_on_error=1:print_stacktrace=1 units build-sanitized "$@"
}
lab() { as_root python3 -u tests/lab/runner.py "$@" "${resume[@]}"; }
random_run() { as_root env PYTHONPATH=tests/lab python3 -u -m random_runs.chaos "$@"; }

large_scenarios() {
  KITH_SIM_LARGE=1 build/tests/sim/test_sim -tc='*hundred nodes*,*of a hundred*' && KITH_SIM_LARGE=1 build/tests/sim/test_operations
}
small_seeds() { build/tests/sim/sim_run --seed "$1" --seeds "$2" --nodes 5 --minutes 1 --shrink-for 30; }
copy_seeds() {
  build/tests/sim/sim_run --seed "$1" --seeds "$2" --nodes 3 --minutes 2 --shrink-for 30 --fake-crypto \
    --faults copier,kill,crash,partition,oneway,drain,leave,engine,full,blackout,worn
}
priority_seeds() {
  build/tests/sim/sim_run --seed "$1" --seeds "$2" --nodes 4 --minutes 2 --shrink-for 30 --fake-crypto \
    --faults priority,kill,crash,partition,drain,exit,engine
}
life_seeds() { build/tests/sim/sim_run --seed "$1" --seeds "$2" --nodes 3 --steps "${3:-100}" --shrink-for 30 --fake-crypto --faults life; }
past_seeds() { build/tests/sim/sim_run --seed "$1" --seeds "$2" --nodes 5 --minutes 8 --fake-crypto --faults past; }
fake_crypto_changes_nothing() {
  local run=(build/tests/sim/sim_run --seed 1000 --nodes 8 --minutes 1) digest
  digest=$("${run[@]}" | grep -o 'digest [0-9a-f]\{16\}') && "${run[@]}" --fake-crypto | grep "$digest"
}

# The suites

checks() {
  needs
  noted suite 'layers' python3 tests/layers.py
  noted suite 'format' check_format
  noted suite 'links' python3 tests/links.py
  noted suite 'routes of the manual' python3 tests/routes.py
  noted suite 'web client: types, lint and tests' check_web_client
  noted suite 'test runners' python3 tests/test_runners.py
  noted suite 'test runners: parts and resuming' python3 tests/test_parts.py
  noted suite 'demo: its recording, without a lab' python3 tests/test_recording.py
  noted suite 'chaos: its checks, without a lab' python3 tests/test_chaos_checks.py
  noted suite 'file oracle: its comparison, without a lab' as_root python3 tests/test_oracle_checks.py
  noted suite 'import oracle: its fields and comparison' python3 tests/test_import_checks.py
  needs build_binary build/src/kith
  noted suite 'names in unity builds' python3 tests/unity_names.py build
  noted suite 'lint' python3 tests/lint.py build
  noted suite 'static binary' check_static_pie
}

# fixed_seeds SMALL COPIES PAST LIVES: how many of each.
fixed_seeds() {
  noted suite "simulator: $1 fixed seeds" small_seeds 1000 "$1"
  noted suite "simulator: $2 seeds with copies" copy_seeds 1000 "$2"
  noted suite "simulator: $2 seeds with priorities" priority_seeds 1000 "$2"
  noted suite "simulator: $3 clusters with a past" past_seeds 1000 "$3"
  noted suite "simulator: $4 lives of a protected host" life_seeds 1000 "$4"
  noted suite 'simulator: fake crypto, the same run' fake_crypto_changes_nothing
}

# What runs beside the rest of the quick tier, which has built it.
in_virtual_time() {
  resume=("$@")
  needs '' build/tests/sim/sim_run
  suite 'unit tests in virtual time' units build --quick --patience 20 --only "$without_clocks"
  fixed_seeds 10 4 4 2
}

quick_tier() {
  build_tests || { say '0 passed, 1 failed'; exit 1; }
  built[build_binary]=yes
  begin_beside in_virtual_time "${resume[@]}"
  checks
  suite 'unit tests and corpus replay' units build --quick --but "$without_clocks"
  loud_suite 'lab: real Docker hosts, a selection' lab --quick "${changed[@]}"
  end_beside
}

part_units() {
  checks
  needs build_tests
  suite 'unit tests and corpus replay' units build --but "$without_clocks"
  suite 'unit tests in virtual time' units build --patience 20 --only "$without_clocks"
  needs
  noted suite 'benchmarks compile' compile_release
}

part_simulator() {
  needs build_sim_run build/tests/sim/sim_run
  fixed_seeds 50 20 20 4
  noted suite 'simulator: 50 random seeds' small_seeds "$(any_seed)" 50
  noted suite 'simulator: 50 random seeds with copies' copy_seeds "$(any_seed)" 50
  noted suite 'simulator: 300 random seeds with priorities' priority_seeds "$(any_seed)" 300
  noted suite 'simulator: 100 random clusters with a past' past_seeds "$(any_seed)" 100
  # A fault that fails 5% of all lives passes this many in one run of a hundred.
  noted suite 'simulator: 90 random lives of a protected host' life_seeds "$(any_seed)" 90 200
  [[ ${#long[@]} -gt 0 ]] || return 0
  needs
  noted suite 'simulator: 50 long random seeds' sim --seed "$(any_seed)" --seeds 50 "${long_seeds[@]}"
  noted suite 'simulator: seeded defects' sim --defects
  needs build_tests
  noted suite 'simulator: a hundred nodes and more' large_scenarios
}

part_sanitizers() {
  needs build_sanitized
  suite 'sanitizers: clang compiles' true
  suite 'sanitizers: the other tests' sanitized_units --patience 4 --but "$without_clocks"
  suite 'sanitizers: tests in virtual time' sanitized_units --patience 20 --only "$without_clocks"
  noted suite 'fuzz: what others may send' python3 tests/fuzz/run.py build-sanitized --seconds 60
}

part() {
  needs build_for_lab "${KITH_BINARY:-build/src/kith}"
  case $1 in
    units | simulator | sanitizers) "part_$1" ;;
    engines) loud_suite 'lab: other engines' lab --other-engines ;;
    chaos) noted loud_suite 'chaos: a random seed' random_run --events 6 --skip upgrade ;;
    *) loud_suite "lab: real Docker hosts, $1" lab --part "$1" "${long[@]}" ;;
  esac
}

nothing_left_behind() {
  needs
  suite 'lab: nothing left behind' as_root python3 tests/lab/lab.py --reap
}

full_tier() {
  local name begun before
  for name in "${chosen[@]}"; do
    begun=$SECONDS before=("$passed" "$failed" "$skipped")
    part "$name"
    [[ -z $listing$only ]] || continue
    printf 'part %s: %d passed, %d failed, %d skipped, in %d s\n' \
      "$name" $((passed - before[0])) $((failed - before[1])) $((skipped - before[2])) $((SECONDS - begun))
  done
}

# The command

# Nobody should take a part, or a run with skips, for the whole.
say_what_ran() {
  local name others=()
  for name in "${parts[@]}"; do [[ " ${chosen[*]} " == *" $name "* ]] || others+=("$name"); done
  if [[ -z $full ]]; then say 'This was the quick tier. It leaves out most lab tests, the sanitizers and the fuzzers, which --full runs.'
  elif [[ -n $only ]]; then say "This was not the whole tier: only the suites with '$only' in their names ran."
  elif [[ ${#others[@]} -gt 0 ]]; then say "This was not the whole tier. Parts that did not run: ${others[*]}."
  elif ((failed + skipped == 0)); then say 'Every part of the full tier has passed.'; fi
  if ((skipped)); then say "Skipped tests have not passed. The reasons are in $logs, in the lines that begin with 'skipped'."; fi
}

# The branch's upstream, which leaves what is not pushed yet. Without one, what is not committed, or else the last commit.
base_of_changes() {
  if git rev-parse -q --verify '@{upstream}' >/dev/null 2>&1; then git merge-base HEAD '@{upstream}'
  elif [[ -n $(git status --porcelain) ]]; then say HEAD
  else say HEAD~1; fi
}

read_test_options() {
  while [[ $# -gt 0 ]]; do
    case $1 in
      --full) full=yes ;;
      --long) full=yes long=(--long) ;;
      --only) full=yes only=${2:?--only wants a part of a suite\'s name}; shift ;;
      --part)
        [[ ${2:-' '} != *' '* && " ${parts[*]} " == *" $2 "* ]] || die "test: there is no part '${2:-}'; the parts are: ${parts[*]}"
        full=yes
        [[ " ${chosen[*]} " == *" $2 "* ]] || chosen+=("$2")
        shift ;;
      --changed)
        if [[ ${2:--} == -* ]]; then changed=(--changed "$(base_of_changes)"); else changed=("$1" "$2"); shift; fi
        git rev-parse -q --verify "${changed[1]}^{commit}" >/dev/null ||
          die "test: '${changed[1]}' is no commit; name the one before your changes, as in --changed HEAD~3" ;;
      --resume) resume=(--resume) ;;
      --list) full=yes listing=yes ;;
      *) die "test: '$1' is not understood: $test_usage" ;;
    esac
    shift
  done
  [[ -z $full || ${#changed[@]} -eq 0 ]] || die 'test: --changed adds to the quick tier; leave out --full, --long, --part, --only and --list'
  [[ ${#chosen[@]} -gt 0 ]] || chosen=("${parts[@]}")
}

run_tests() {
  local begun=$SECONDS log name names
  read_test_options "$@"
  if [[ -n $listing ]]; then
    for name in "${chosen[@]}"; do part "$name" | awk -v part="$name" -v only="$only" 'index($0, only) { printf "%-16s%s\n", part, $0 }'; done
    return 0
  fi
  if [[ -n $only ]]; then
    names=$(listing=yes; full_tier; nothing_left_behind)
    [[ $names == *"$only"* ]] || die "test: no suite has '$only' in its name; there are:"$'\n'"$names"
  fi
  setup
  [[ -z $full && ${#changed[@]} -eq 0 ]] || install "${sanitizer_packages[@]}" "${browser_packages[@]}"
  mkdir -p "$logs" build/passes # before root does
  if [[ -n $full ]]; then full_tier; else quick_tier; fi
  nothing_left_behind
  # Again: by now it has scrolled away, and of a CI's output the end may be all that is kept.
  if [[ -z $only ]]; then
    for log in "${failed_logs[@]}"; do
      say "FAILED  $log"
      show_end "$log"
    done
  fi
  say "$((SECONDS - begun)) s"
  say_what_ran
  totals
  [[ $failed -eq 0 ]]
}
