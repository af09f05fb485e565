"""Values of the chart that need no running pod: Helm renders them, and the API server validates the result."""

from functools import partial

from tools.stress.deploy.kubernetes.release import Release
from tools.stress.deploy.processes import refusal

REQUIRED = "image.repository=dynafs,existingSecret=secrets,tls.existingSecret=tls"
#: {values: part of the manifests}
ACCEPTED = {
    "upgradeCheck=null,encryption=null,tls.existingSecret=,plainHttp=true": "kind: Job",
    "service.type=LoadBalancer,service.externalTrafficPolicy=Local": "externalTrafficPolicy: Local",
    "antiAffinity.required=false,persistence.storageClass=local": "preferredDuringScheduling",
    "settings.s3.domains={s3.example.com},settings.storage.cache_size_bytes=67108864": "cache_size_bytes=67108864",
}
#: {values: part of the error}
REFUSED = {
    "image.repository=": "no image is published",
    "existingSecret=": "set existingSecret",
    "tls.existingSecret=": "set either",
    "plainHttp=true": "set either",
    "replicas=2": "at least founding.members",
    "founding.copies=4": "must not exceed",
    "settings.cluster.n=1": "the chart sets it",
    "encryption.previousMasterKey=old": "set encryption.existingSecret",
    "encryption.existingSecret=keys,encryption.previousMasterKey=master-key": "the same as",
    "encryption.existingSecret=keys,encryption.masterKey=../a": "masterKey",
    "replicaCount=5": "replicaCount",
}


def _render(release: Release, chosen: str) -> str:
    chart = f"configs/helm/dynafs --set {REQUIRED} --set '{chosen}'"
    manifests = release.run(f"helm template other {chart} | tee ~/manifests.yaml")
    release.run(f"helm lint --strict {chart}")
    release.run("kubectl create --dry-run=server --warnings-as-errors -f ~/manifests.yaml")
    return manifests


def values(release: Release) -> None:
    """Valid values give valid manifests, and invalid ones an error that names the cause."""
    for chosen, expected in ACCEPTED.items():
        assert expected in _render(release, chosen), chosen
    assert "kind: Job" not in _render(release, "upgradeCheck.skip=true")
    for chosen, reason in REFUSED.items():
        assert reason in refusal(partial(_render, release), chosen), chosen
