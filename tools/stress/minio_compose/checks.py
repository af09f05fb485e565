"""What has to hold for each Compose file, and for the recipe that copies an old volume."""

import secrets
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from tools.stress.minio_compose.engine import Engine, Project, engine_with
from tools.stress.minio_compose.group import FINGERPRINT
from tools.stress.minio_compose.inputs import INPUTS, check_input, check_no_key
from tools.stress.minio_compose.switch import check_late_upload, check_preparation, check_rolling
from tools.stress.progress import check

FILES = Path(__file__).with_name("files")
RECIPE = Path(__file__).parents[3] / "configs/compose.from-minio.yaml"
CLIENT_FILES = {"/usr/libexec/mc", "/usr/share/doc/minio-client/copyright"}
#: As they name themselves in the header Server.
DYNAFS, MINIO = "dynafs", "MinIO"


def _give_directory_to_user(engine: Engine, folder: Path) -> None:
    engine.as_root(folder, "install -d -o 1000 -g 1000 storage")


def _write_certificate_and_secrets(_: Engine, folder: Path) -> None:
    (folder / "certs").mkdir()
    request = "req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=minio -addext subjectAltName=DNS:minio"
    files = ("-keyout", "certs/private.key", "-out", "certs/public.crt")
    subprocess.run(["openssl", *request.split(), *files], cwd=folder, capture_output=True, check=True)
    (folder / "user").write_text("backup\n")
    (folder / "password").write_text("twelve-chars\n")
    for name in ("certs/private.key", "certs/public.crt", "user", "password"):
        (folder / name).chmod(0o644)


#: {file: what its project's folder needs before the first start}
PREPARATIONS: Mapping[str, Callable[[Engine, Path], None]] = {
    "domain": _give_directory_to_user,
    "bare": _give_directory_to_user,
    "tls": _write_certificate_and_secrets,
}


def _project(engine: Engine, name: str, file: str, store: str, **variables: str) -> Project:
    image = engine.image if store == DYNAFS else engine.real_image
    path, name = FILES / f"{file}.yaml", f"{name}-on-{store.lower()}"
    return Project(engine, name, path, IMAGE=image, CLIENT_IMAGE=engine.real_image, **variables)


def _use(project: Project, store: str, step: str, text: str) -> None:
    """Start a project and run its application. The store must be the expected one."""
    project.compose("up", "-d")
    health, init = project.health("minio"), project.exit_code("init")
    # In a file without a health check, MinIO has none. Our image brings its own.
    is_healthy = health == "healthy" or (health, store) == ("none", MINIO)
    check(f"{project.name}: health {health}, init exits with {init}", is_healthy and init == 0)
    server, _, checked = project.compose("run", "--rm", "-T", "--no-deps", "app", step, text).partition(" ")
    check(f"{project.name}: {step} at {server}: {checked}", server.startswith(store))


def _stop(project: Project) -> None:
    """A store that does not get the signal is killed after ten seconds, with the exit code 137."""
    project.compose("stop", "minio")
    check(f"{project.name}: stops by itself", project.exit_code("minio") == 0)
    # The image gives every container an anonymous volume, which `down` would leave behind.
    project.compose("rm", "--force", "-v")
    project.compose("down")


def _check_programs(engine: Engine, project: Project, *, has_usual_directory: bool) -> None:
    """Try what our image offers beside the server."""
    inside = ("docker", "exec", project.container("minio"))
    check(f"{project.name}: `mc ready local` finds the node", "ready" in engine.run(*inside, "mc", "ready", "local"))
    if has_usual_directory:
        check(f"{project.name}: `dynafs status` needs no flag", "healthy" in engine.run(*inside, "dynafs", "status"))


def _check_on(engine: Engine, file: str, store: str) -> None:
    text = secrets.token_hex(16)
    with _project(engine, file, file, store) as project:
        if prepare := PREPARATIONS.get(file):
            prepare(engine, project.folder)
        _use(project, store, "write", text)
        if store == DYNAFS:
            _check_programs(engine, project, has_usual_directory=file in ("usual", "folders", "bare"))
        _stop(project)
        _use(project, store, "read", text)


def check_file(file: str, engine: Engine) -> None:
    """Run a file on both stores, at the same time because most of it is waiting."""
    with ThreadPoolExecutor() as pool:
        list(pool.map(partial(_check_on, engine, file), (DYNAFS, MINIO)))


def check_swap(engine: Engine, *, user: str, path: str) -> None:
    """Fill a volume with MinIO, change the image, change it back, and change it again.

    path: where dynafs finds the volume. Only Bitnami's scripts would take MinIO to another one than /data.
    """
    name, text = f"swap-{user}{path.replace('/', '-')}", secrets.token_hex(16)
    (folder := engine.work / name).mkdir()
    engine.as_root(folder, f"chown {user}:{user} .")
    with engine.volume(name, folder) as volume:
        for number, store in enumerate((MINIO, DYNAFS, MINIO, DYNAFS)):
            variables = {"VOLUME": volume, "USER_ID": user, "MOUNT": path if store == DYNAFS else "/data"}
            before = engine.as_root(folder, FINGERPRINT)
            with _project(engine, f"{name}-{number}", "swapped", store, **variables) as project:
                _use(project, store, "read" if number else "write", text)
                _stop(project)
            if store == DYNAFS:
                check(f"{project.name}: MinIO's files are untouched", engine.as_root(folder, FINGERPRINT) == before)


def check_move(engine: Engine) -> None:
    """Fill a directory with MinIO, follow the recipe that copies it, and use the new volume."""
    text, folder = secrets.token_hex(16), engine.work / "old-data"
    folder.mkdir()
    key = {"MINIO_ROOT_USER": "mover", "MINIO_ROOT_PASSWORD": secrets.token_hex(6)}
    with engine.volume("old", folder) as old, engine.volume("new") as new:
        with _project(engine, "before", "moved", MINIO, VOLUME=old, INIT="fill", **key) as project:
            _use(project, MINIO, "write", text)
            _stop(project)
        images = {"MINIO_IMAGE": engine.real_image, "DYNAFS_IMAGE": engine.image}
        with Project(engine, "recipe", RECIPE, OLD_VOLUME=old, NEW_VOLUME=new, **images, **key) as recipe:
            for attempt, copied in (("first", 3), ("second", 0)):
                report = recipe.compose("run", "--rm", "-T", "copy")
                is_whole = f"versions copied: {copied} " in report and "verified: 3," in report
                check(f"the {attempt} run of the recipe copies {copied} versions, and verifies 3", is_whole)
            recipe.compose("down")
        for store, volume in ((DYNAFS, new), (MINIO, old)):
            with _project(engine, "after", "moved", store, VOLUME=volume, INIT="compare", **key) as project:
                _use(project, store, "read", text)


def check_licence(engine: Engine) -> None:
    """The image has MinIO's client, and names its licence and its source."""
    labels = engine.run("docker", "inspect", "-f", "{{json .Config.Labels}}", engine.image)
    check("the labels name the client's licence and source", "AGPL-3.0" in labels and "package/minio-client" in labels)
    check(
        "the client and its licence are all that is under the AGPL",
        set(agpl_files(engine.run, engine.image).split()) == CLIENT_FILES,
    )
    check("`mc --version` names the licence", "AGPL" in engine.as_root(engine.work, "mc --version"))


def agpl_files(run: Callable[..., str], image: str) -> str:
    """Return the files of an image that have the AGPL's title, or a package of MinIO's code, as Go programs do."""
    patterns = "-e 'GNU AFFERO GENERAL PUBLIC LICENSE' -e github.com/minio/mc/cmd"
    search = f"find / -xdev -type f -exec grep -lF {patterns} {{}} + || true"
    return run("docker", "run", "--rm", "--network=none", "--user=0", "--entrypoint=sh", image, "-c", search).strip()


_FILES: Mapping[str, Callable[[Engine], None]] = {
    **{file: partial(check_file, file) for file in ("usual", "folders", "domain", "tls", "bare")},
    # Bitnami's scripts choose the directory and make the buckets, so MinIO's own program cannot run this file.
    "bitnami": partial(_check_on, file="bitnami", store=DYNAFS),
    "swap": partial(check_swap, user="0", path="/data"),
    "swap-user": partial(check_swap, user="1000", path="/data"),
    "swap-bitnami": partial(check_swap, user="1001", path="/bitnami/minio/data"),
    "move": check_move,
}
_INPUTS: dict[str, Callable[[Engine], None]] = {
    **{name: partial(check_input, name) for name in INPUTS},
    "no-key": check_no_key,
}
_SWITCH = {"preparation": check_preparation, "rolling": check_rolling, "late-upload": check_late_upload}
CHECKS: Mapping[str, Callable[[Engine], None]] = {"licence": check_licence, **_FILES, **_INPUTS, **_SWITCH}
#: {a name for several checks: these}
SELECTIONS = {"minio": list(CHECKS), "files": list(_FILES), "inputs": list(_INPUTS), "switch": list(_SWITCH)}


def check_image(image: str, names: Sequence[str], environment: Mapping[str, str]) -> None:
    """Run these of `CHECKS` on the daemon that the environment names, which has the image. Exit if any has failed."""
    failed = []
    with engine_with(image, environment) as engine:
        for name in names:
            try:
                CHECKS[name](engine)
            except SystemExit as failure:
                print(failure, flush=True)
                failed.append(name)
    if failed:
        sys.exit(f"FAILED: {' '.join(failed)}")
