project('kith', 'c', 'cpp',
  version: '0.7.0',
  meson_version: '>= 1.0',
  default_options: [
    'cpp_std=c++20', 'c_std=c11', 'warning_level=3', 'werror=true',
    'buildtype=release', 'optimization=2', 'b_ndebug=false', 'b_pie=true', 'b_staticpic=false', 'strip=true',
    'unity=on', 'unity_size=48',
  ])

link = get_option('link')
static = link != 'dynamic'

add_project_arguments('-ffunction-sections', '-fdata-sections', language: ['c', 'cpp'])
cxx = meson.get_compiler('cpp')
add_project_arguments(
  cxx.get_supported_arguments('-Wshadow', '-Wconversion', '-Wno-sign-conversion',
                              '-Wnon-virtual-dtor', '-Woverloaded-virtual', '-Wimplicit-fallthrough'),
  language: 'cpp')
# g++ 12 takes the storage of tl::expected for uninitialised once it inlines destructors.
add_project_arguments(cxx.get_supported_arguments('-Wno-maybe-uninitialized'), language: 'cpp')
# With _GLIBCXX_ASSERTIONS it also reports overlaps in plain string concatenation.
add_project_arguments(cxx.get_supported_arguments('-Wno-restrict'), language: 'cpp')
# It takes the files of a unity build for headers, whose classes must not hold file-local types.
add_project_arguments(cxx.get_supported_arguments('-Wno-subobject-linkage'), language: 'cpp')
# The optimiser's warnings differ with each version of g++, and many are false. They stop only the build with Debian 12's.
if cxx.get_id() == 'gcc' and cxx.version().version_compare('>= 13')
  foreach warning : ['array-bounds', 'stringop-overflow', 'stringop-overread', 'free-nonheap-object', 'use-after-free', 'dangling-pointer',
                     'format-truncation', 'alloc-size-larger-than', 'nonnull', 'uninitialized']
    add_project_arguments(cxx.get_supported_arguments('-Wno-error=' + warning), language: 'cpp')
  endforeach
endif
add_project_arguments('-DKITH_VERSION="@0@"'.format(meson.project_version()), language: 'cpp')

# Hosts of one cluster must compute the same results, whatever their processors. ARM's char is unsigned, and its compilers fuse
# multiplications with additions.
if host_machine.cpu_family() != 'x86_64'
  add_project_arguments('-fsigned-char', '-ffp-contract=off', '-Wno-psabi', language: ['c', 'cpp'])
endif

add_project_arguments('-fstack-protector-strong', language: ['c', 'cpp'])
add_project_arguments('-D_GLIBCXX_ASSERTIONS', language: 'cpp')
# _FORTIFY_SOURCE needs the optimiser, and hides calls from AddressSanitizer.
if get_option('optimization') != '0' and get_option('b_sanitize') == 'none'
  add_project_arguments('-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=2', language: ['c', 'cpp'])
endif

# Both shorten compiling: a unit has many functions with one caller, and little garbage to collect.
if cxx.get_id() == 'gcc'
  add_project_arguments('-fno-inline-functions-called-once', '--param=ggc-min-heapsize=786432', language: 'cpp')
endif

if get_option('defects')
  add_project_arguments('-DKITH_DEFECTS', language: 'cpp')
endif
if get_option('fuzz')
  add_project_arguments('-fsanitize=fuzzer-no-link', language: ['c', 'cpp'])
endif

# Under sanitizers, compiling takes longer than all the tests: CONTRIBUTING.md, "The build".
sanitized = get_option('b_sanitize') != 'none'
unoptimized = sanitized ? ['optimization=0'] : []
if sanitized
  add_project_arguments('-g1', language: 'cpp')  # a report needs lines and no types
endif
# Unity files name their parts by full paths, which must not reach the binary.
add_project_arguments('-fmacro-prefix-map=@0@/='.format(meson.project_build_root()), language: 'cpp')

# Debian's .pc files do not all say what a static link needs: CONTRIBUTING.md, "The build".
system = 'system'
threads  = dependency('threads')
uv       = dependency(static ? 'libuv-static' : 'libuv', include_type: system)
sodium   = dependency('libsodium', static: static, include_type: system)
yaml     = dependency('yaml-cpp', static: static, include_type: system)
cares    = dependency('libcares', static: static, include_type: system)
sqlite   = dependency('sqlite3', static: static, include_type: system)
xxhash   = dependency('libxxhash', static: static, include_type: system)
absl     = dependency('absl_time', static: static, include_type: system)
json     = dependency('nlohmann_json', include_type: system)
msgpack  = declare_dependency(compile_args: '-DMSGPACK_NO_BOOST')
spdlog   = declare_dependency(compile_args: ['-DSPDLOG_FMT_EXTERNAL', '-DFMT_HEADER_ONLY'])
cli11    = dependency('CLI11', include_type: system)

exe_link_args = ['-Wl,--gc-sections', '-Wl,-z,relro,-z,now']
exe_link_args += cxx.get_supported_link_arguments('-Wl,-z,pack-relative-relocs')
if static
  exe_link_args += ['-' + link, '-s']
endif

subdir('src')
subdir('packaging')
subdir('tests')
