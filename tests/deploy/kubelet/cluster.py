"""A single-node Kubernetes whose components are child processes.

The network namespace has no route out, so all components share one self-signed certificate and one
administrator token. Nothing here stops them: see :mod:`tests.deploy.kubelet.host`.
"""

import json
import secrets
import subprocess
import time

from tests.deploy.image.real.engine import run
from tests.deploy.kubelet.host import ARCHIVES, LOGS, REPOSITORY, SANDBOX_IMAGE, STATE, TAG

NODE, NODE_IP = "node", "10.200.0.1"
POD_NETWORK, SERVICE_NETWORK = "10.201.0.0/24", "10.202.0.0/24"
DNS_CACHE_S = 30
VOLUMES = 30
TIMEOUT_S = 240

KUBECONFIG, CERTIFICATE, KEY = STATE / "kubeconfig", STATE / "tls.crt", STATE / "tls.key"
RUNTIME_SOCKET = "/run/containerd/containerd.sock"


def wait_for(what, condition):
    """Return the first true result of ``condition``."""
    deadline = time.monotonic() + TIMEOUT_S
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.5)  # noqa: TID251 - polls a condition with a deadline
    return result


def succeeds(*command):
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


def write(name, content):
    """Write text, or anything else as JSON, into the state directory. Return the path."""
    path = STATE / name
    path.parent.mkdir(exist_ok=True)
    path.write_text(content if isinstance(content, str) else json.dumps(content))
    return path


def spawn(program, *arguments):
    with (LOGS / f"{program}.log").open("a") as log:
        return subprocess.Popen([program, *arguments], stdout=log, stderr=log, cwd=STATE)


class KubeletCluster:
    def __init__(self):
        self._controllers = None

    def start(self):
        _create_network()
        _create_credentials()
        _start_api_server()
        _start_runtime()
        wait_for("the API server", lambda: succeeds("kubectl", "get", "--raw=/readyz"))
        self.restart_controllers()
        spawn("kube-scheduler", *_CONTROLLER_OPTIONS)
        _start_node()
        _start_dns()
        _create_volumes()
        ready = ("kubectl", "wait", "--for=condition=Ready", f"node/{NODE}")
        wait_for("the node", lambda: succeeds(*ready))

    def restart_controllers(self, feature_gates=""):
        if self._controllers is not None:
            self._controllers.kill()
            self._controllers.wait()
        self._controllers = spawn(
            "kube-controller-manager",
            *_CONTROLLER_OPTIONS,
            f"--root-ca-file={CERTIFICATE}",
            f"--feature-gates={feature_gates}",
            "--kube-api-qps=200",
            "--kube-api-burst=400",
        )


_CONTROLLER_OPTIONS = (f"--kubeconfig={KUBECONFIG}", "--leader-elect=false", "--secure-port=0")


def _create_network():
    for command in (
        "link set lo up",
        "link add host type bridge",
        f"address add {NODE_IP}/24 dev host",
        "link set host up",
        "route add default dev host",  # lets this process connect to Services
    ):
        run(["ip", *command.split()])


def _create_credentials():
    run(
        [
            *(
                "openssl",
                "req",
                "-x509",
                "-newkey",
                "rsa:2048",
                "-nodes",
                "-subj",
                "/CN=kubernetes",
            ),
            *("-addext", f"subjectAltName=IP:{NODE_IP}"),
            *("-keyout", str(KEY), "-out", str(CERTIFICATE)),
        ]
    )
    token = secrets.token_hex()
    write("tokens.csv", f"{token},admin,admin,system:masters\n")
    server = {"server": f"https://{NODE_IP}:6443", "certificate-authority": str(CERTIFICATE)}
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": server}],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
        "current-context": "test",
    }
    write(KUBECONFIG.name, config).chmod(0o600)


def _start_api_server():
    spawn("etcd", "--data-dir=/run/etcd", "--log-level=warn")
    spawn(
        "kube-apiserver",
        "--etcd-servers=http://127.0.0.1:2379",
        f"--advertise-address={NODE_IP}",
        f"--service-cluster-ip-range={SERVICE_NETWORK}",
        f"--tls-cert-file={CERTIFICATE}",
        f"--tls-private-key-file={KEY}",
        f"--token-auth-file={STATE}/tokens.csv",
        "--authorization-mode=RBAC",
        "--service-account-issuer=kubernetes",
        f"--service-account-key-file={KEY}",
        f"--service-account-signing-key-file={KEY}",
        "--kubelet-preferred-address-types=InternalIP",
    )


def _start_runtime():
    bridge = {
        "type": "bridge",
        "bridge": "pods",
        "isDefaultGateway": True,
        "hairpinMode": True,
        "ipam": {"type": "host-local", "subnet": POD_NETWORK},
    }
    network = write(
        "cni/pods.conflist", {"cniVersion": "0.4.0", "name": "pods", "plugins": [bridge]}
    )
    config = f"""
        version = 2
        root = "/run/images"  # in memory: quicker to fill, and nothing to delete
        disabled_plugins = ["io.containerd.internal.v1.opt"]
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "{SANDBOX_IMAGE}"
        restrict_oom_score_adj = true  # for hosts without CAP_SYS_RESOURCE
        cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{network.parent}"}}
    """
    spawn("containerd", f"--config={write('containerd.toml', config)}")
    wait_for("containerd", lambda: succeeds("ctr", "version"))
    load_image(SANDBOX_IMAGE)
    load_image(f"{REPOSITORY}:{TAG}")


def load_image(image):
    run(["ctr", "--namespace=k8s.io", "images", "import", str(ARCHIVES[image])])


def _start_node():
    config = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
        "authorization": {"mode": "AlwaysAllow"},
        "containerRuntimeEndpoint": f"unix://{RUNTIME_SOCKET}",
        "clusterDNS": [NODE_IP],
        "clusterDomain": "cluster.local",
        "resolvConf": "",
        "volumePluginDir": str(STATE / "volume-plugins"),
        "failSwapOn": False,
        "failCgroupV1": False,
        # A nearly full disk must neither evict pods nor delete images, which cannot be pulled.
        "evictionHard": {"memory.available": "50Mi"},
        "imageGCHighThresholdPercent": 100,
    }
    identity = (f"--kubeconfig={KUBECONFIG}", f"--hostname-override={NODE}")
    spawn(
        "kubelet",
        *identity,
        f"--config={write('kubelet.json', config)}",
        f"--node-ip={NODE_IP}",
        f"--root-dir={STATE}/kubelet",
    )
    spawn(
        "kube-proxy",
        *identity,
        f"--cluster-cidr={POD_NETWORK}",
        # Zero leaves the host's connection tracking settings alone.
        "--conntrack-max-per-core=0",
        "--conntrack-tcp-timeout-established=0",
        "--conntrack-tcp-timeout-close-wait=0",
    )


def _start_dns():
    corefile = f"""
        cluster.local {{
            bind {NODE_IP}
            cache {DNS_CACHE_S}
            kubernetes {{
                kubeconfig {KUBECONFIG} test
                ttl {DNS_CACHE_S}
            }}
        }}
    """
    spawn("coredns", f"-conf={write('Corefile', corefile)}")


def _create_volumes():
    """Create a pool of local volumes in the default storage class. Each is used once."""
    default = {"storageclass.kubernetes.io/is-default-class": "true"}
    items = [
        {
            "apiVersion": "storage.k8s.io/v1",
            "kind": "StorageClass",
            "metadata": {"name": "local", "annotations": default},
            "provisioner": "kubernetes.io/no-provisioner",
        }
    ]
    on_this_node = {"key": "kubernetes.io/hostname", "operator": "In", "values": [NODE]}
    for number in range(VOLUMES):
        directory = STATE / "volumes" / str(number)
        directory.mkdir(mode=0o700, parents=True)
        spec = {
            "storageClassName": "local",
            "capacity": {"storage": "1Ti"},
            "accessModes": ["ReadWriteOnce"],
            "local": {"path": str(directory)},
            "nodeAffinity": {
                "required": {"nodeSelectorTerms": [{"matchExpressions": [on_this_node]}]}
            },
        }
        metadata = {"name": f"local-{number}"}
        items.append(
            {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec}
        )
    manifest = write("volumes.json", {"apiVersion": "v1", "kind": "List", "items": items})
    run(["kubectl", "create", f"--filename={manifest}"])
