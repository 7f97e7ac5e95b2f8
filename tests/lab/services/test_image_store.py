"""The containerd image store gives every image a repository digest, whether it was pulled or not."""

from cases import case
from copies import mount_small_disk
from lab import image_tar, wait_for
from lan import deploy, on
from registry import AT, Registry, big_image


@case(hosts=1, engine="28-containerd")
def a_local_build_is_not_replaced_by_the_registrys_image(lab):
    host, image = lab["h1"], f"{AT}/app:1"

    def resolved(service):
        host.kith_docker("service", "create", "-d", "--with-registry-auth", "--replicas", "0", "--name", service, image)
        return host.kith.get(f"/services/{service}")["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"]

    Registry(lab).push(host, image)
    host.docker("pull", image)
    assert resolved("pulled").startswith(f"{image}@sha256:")
    host.import_image(image_tar(), image, changes=['CMD ["/lab/web"]'])
    assert resolved("built") == image


@case(hosts=2, engine="28-containerd", agents=False, patient=True)
def a_background_fetch_leaves_room_on_containerds_disk(lab):
    h1, h2 = lab
    root, image = f"{h2.dir}/docker", f"{AT}/big:1"
    h2.stop_docker()
    h2.run("mount", "--bind", "--make-shared", root, root)  # or dockerd does, and hides the small disk
    mount_small_disk(h2, f"{root}/containerd", 110)
    h2.start_docker()
    h1.import_image(big_image(1 << 20), image)
    lab.start_agents(timeout=60)
    deploy(h1, "shop", {"web": {"image": image, "deploy": on(h1)}})
    wait_for(lambda: f"MiB are free in {root}/containerd" in h2.log(), 30, "h2 refuses the fetch")
    assert not h2.docker("images", "-q", f"{AT}/big").strip()
