"""The containerd image store gives every image a repository digest, whether it was pulled or not."""

from cases import case
from lab import image_tar
from test_pull import AT, Registry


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
