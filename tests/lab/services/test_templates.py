"""Templates, with a real Swarm on the same hosts as the judge."""

import json

import swarms
from cases import case
from lab import wait_for

TEXTS = [
    "{{.Service.ID}} {{.Service.Name}} {{.Node.ID}} {{.Task.Slot}} {{.Task.Name}} {{.Task.ID}} {{.Service}} {{.Task}}",
    '{{if eq .Task.Slot "1"}}first{{else if eq .Task.Slot "3" "2"}}next{{else}}global{{end}}',
    '[{{index .Service.Labels "none"}}] {{index .Service.Labels "a.b"}} {{or (index .Service.Labels "none") "default"}}',
    "{{range $k, $v := .Service.Labels}}{{$k}}={{$v}}{{.}}{{$.Service.Name}};{{else}}none{{end}} {{len .Service.Labels}}",
    '{{range .Service.Labels}}{{if eq . "1"}}{{continue}}{{end}}{{.}}{{break}}{{end}} {{range $i := 3}}{{$i}}{{end}}',
    '{{with .Node}}{{.ID}}{{end}} {{with $x := ""}}a{{else}}b{{end}} {{$s := .Service}}{{$s.Name}} {{(.Task).Slot}}',
    "{{$a := 1}}{{if .Service.Labels}}{{$a = 2}}{{$a := 3}}{{$a}}{{end}}{{$a}}",
    '{{and 1 ""}}|{{and 1 2}}|{{or 0 "b" (slice "" 5)}}|{{"z" | or ""}}|{{not .Task.Slot}}',
    '{{ne 1 1}} {{lt "10" "9"}} {{le 2 2}} {{gt 2 2}} {{ge 3 2}} {{eq true true}} {{eq (index "abc" 0) 97}}',
    '{{slice .Node.ID 0 4}} {{slice "abc" 1}} {{slice "abc"}} {{index "abc" 1}} {{len "ä"}}',
    '{{print 1 2 "a" "b" 3 true .Task 4}}|{{println "a" 1}}|{{.Task.Slot | join "-" "a" | printf "%s!"}}',
    '{{printf "%03s|%-3s|%.2s|%q|%x|%%|%6v|%t|%-03s|" .Task.Slot "ä" "äöü" "a\\"\\n\\x01ä" "hi" true false "a"}}',
    '{{printf "%04d|%+d|%5.3d|%X|%o|%b|%-3d|%+v|%05.2d|%.0d|" -7 7 7 255 8 5 1 1 3 0}} {{urlquery "a b&c/d~ä"}}',
    "{{-3}} {{+4}} {{0x1F}} {{010}} {{0b11}} {{1_000}} {{'a'}} {{`a\\n`}} {{\"\\u00e4\\101\"}} {{\"{{\"}}",
    "a \n {{- /* no */ -}} b {{- if true -}} c {{- else -}} d {{- end -}} e }} {",
]
# Swarm checks a service's own templates without its labels.
FILE = "\n".join([*TEXTS, '{{.Service.Labels.tier}} {{env "V1"}} {{env "NONE"}} {{secret "word" | printf "%q"}}'])
# In secrets and configs, Swarm leaves these empty. test_data.py checks that kith does not.
OF_HOST = "{{.Node.Hostname}} {{.Node.Platform.OS}} {{.Node.Platform.Architecture}} {{.Node.Platform}} {{.Node}}"
WRONG = ["{{eq .Task.Slot 1}}", "{{.Service.Labels.none}}", "{{.Task.Number}}", "{{if false}}{{upper 1}}{{end}}", "{{$x}}", "{{if 1}}"]
SLOT = "{{if lt (len .Task.Slot) 3}}{{printf `%02s` .Task.Slot}}{{else}}{{.Task.Slot}}{{end}}"
MOUNTS = (f"src={{{{.Service.Name}}}}-{SLOT},dst=/data/{SLOT},volume-label=of={{{{.Node.Hostname | len}}}}",
          "dst=/scratch,volume-opt=type=tmpfs,volume-opt=device=tmpfs,volume-opt=o=size={{len .Task.Slot}}m")
MODES = {"each": ("--mode", "global"), "pair": ("--replicas", "2", "--constraint", "node.hostname==h1")}


def create(docker, image, labels):
    """`labels`: more of them for a service, by its name."""
    docker("secret", "create", "word", "-", text="sesame")
    for kind in ("secret", "config"):
        docker(kind, "create", "--template-driver", "golang", "page", "-", text=FILE)
    options = [*(f"--env=V{i}={text}" for i, text in enumerate([*TEXTS, OF_HOST])), "--env=V{{.Task.Slot}}=name",
               *(f"--mount={one}" for one in MOUNTS), f"--hostname={{{{.Node.Hostname}}}}-{SLOT}",
               "--label=tier=1", "--label=a.b=2", "--secret=word", "--secret=page", "--config=page"]
    for name, mode in MODES.items():
        docker("service", "create", "-d", "--no-resolve-image", "--name", name, *mode, *options, *labels(name), image)
    for text in WRONG:
        refused = docker("service", "create", "-d", "--no-resolve-image", "--name", "wrong", f"--env=A={text}", image, check=False)
        assert refused.returncode == 1 and "expanding env" in refused.stderr, (text, refused)


def seen(lab):
    """What each task has got, without its ID. Nothing until all four run."""
    out = {}
    for host in lab:
        for one in host.engine.get("/containers/json"):
            shown = host.engine.get(f"/containers/{one['Id']}/json")
            config = shown["Config"]
            got = {"hostname": config["Hostname"], "files": host.docker("exec", one["Id"], "cat", "/page", "/run/secrets/page"),
                   **dict(variable.split("=", 1) for variable in config["Env"] if variable.startswith("V")),
                   **{mount["Target"]: [mount.get("Source"), mount["VolumeOptions"].get("Labels"),
                                        mount["VolumeOptions"].get("DriverConfig", {}).get("Options")]
                      for mount in shown["HostConfig"]["Mounts"] if mount["Target"].startswith(("/data", "/scratch"))}}
            got["/scratch"] = got["/scratch"][2]
            out[config["Hostname"]] = json.loads(json.dumps(got).replace(config["Labels"]["com.docker.swarm.task.id"], "TASK"))
    return out if len(out) == 4 else None


@case(hosts=2, patient=True, br_netfilter=True)
def templates_expand_as_under_swarm(lab):
    first = lab[0]
    swarms.form(lab)
    create(first.docker, lab.image, lambda _: ())
    wanted = wait_for(lambda: seen(lab), 180, "Swarm's tasks run", every=1)
    services = {one["Spec"]["Name"]: one["ID"] for one in first.engine.get("/services")}
    nodes = {one["Description"]["Hostname"]: one["ID"] for one in first.engine.get("/nodes")}
    first.docker("service", "rm", *services)
    wait_for(lambda: not any(host.engine.get("/containers/json?all=1") for host in lab), 120, "Swarm's tasks are gone", every=1)

    for name, node in nodes.items():
        wait_for(lambda: first.kith_docker("node", "update", f"--label-add=kith.swarm.id={node}", name), 60, every=0.5)
    for host in lab:
        wait_for(lambda: all(node in host.kith_docker("node", "inspect", name) for name, node in nodes.items()), 60, every=0.5)
    create(first.kith_docker, lab.image, lambda name: (f"--label=kith.swarm.id={services[name]}",))
    got = wait_for(lambda: seen(lab), 180, "kith's tasks run", every=1)
    assert got.keys() == wanted.keys(), (got.keys(), wanted.keys())
    different = [(task, key, wanted[task].get(key), got[task].get(key)) for task in wanted
                 for key in wanted[task] | got[task] if wanted[task].get(key) != got[task].get(key)]
    assert not different, different

    for name, node in nodes.items():
        row = {f"each-{node}", name, "each"}
        wait_for(lambda: any(row <= set(line.split()) for line in first.cli("volume", "ls").splitlines()), 60,
                 f"the volume of {name}'s global task counts as the service's", every=1)


@case(hosts=1, patient=True)
def a_template_that_fails_for_one_task_fails_only_that_task(lab):
    host = lab[0]
    host.kith_docker("service", "create", "-d", "--name", "web", "--replicas", "2",
                     '--env=A={{if eq .Task.Slot "2"}}{{.Service.Labels.none}}{{end}}', lab.image)
    fault = "expanding env A failed: line 1: .Service.Labels.none"
    wait_for(lambda: fault in host.kith_docker("service", "ps", "--no-trunc", "web"), 60, every=0.5)
    running = wait_for(lambda: host.engine.containers("web"), 60, "the first replica runs")
    assert [one["Labels"]["io.kith.slot"] for one in running] == ["1"], running
