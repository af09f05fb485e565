"""MinIO's root user, which becomes the first access key."""

import os
from pathlib import Path

from dynafs.cli.minio.server.translation import Translation
from dynafs.config.path_checks import lexists
from dynafs.config.secret_files import read_secret
from dynafs.core.access import check_key_id, check_secret
from dynafs.errors import RequestInvalid
from dynafs.from_minio.importing.server_plan import Root
from dynafs.launch.habits import PAIRS, REPLACEMENTS
from dynafs.launch.provisioning import ALWAYS, ID_VARIABLE, MODE_VARIABLE, SECRET_VARIABLE
from dynafs.launch.webhooks import webhooks_in

#: Where Docker mounts secrets. A _FILE variable may give just a name in it.
SECRETS = Path("/run/secrets")
#: MinIO's image sets these, and MinIO ignores them without their files. Exports of a container list them.
IMAGE_DEFAULTS = {
    "MINIO_ROOT_USER_FILE": "access_key",
    "MINIO_ROOT_PASSWORD_FILE": "secret_key",
    "MINIO_ACCESS_KEY_FILE": "access_key",
    "MINIO_SECRET_KEY_FILE": "secret_key",
    "MINIO_KMS_SECRET_KEY_FILE": "kms_master_key",
    "MINIO_CONFIG_ENV_FILE": "config.env",
}


def apply_image_defaults(found: Translation) -> None:
    """Use the secrets that MinIO's image would find by itself, and forget its defaults that name no file."""
    for name, file in IMAGE_DEFAULTS.items():
        if os.path.lexists(SECRETS / file):
            if found.left.get(name, file) == file:
                found.left[name] = str(SECRETS / file)
        elif found.left.get(name) == file and not os.path.lexists(file):
            found.take(name)


def translate_credentials(found: Translation) -> None:
    """Make the first complete pair the administrator, now and at every later start."""
    given = [pair for pair in PAIRS if any(one in found.left or f"{one}_FILE" in found.left for one in pair)]
    # A file that is not mounted must not revoke the pair that it had.
    if given or not found.lacks_file:
        found.default(MODE_VARIABLE, ALWAYS)
    if not given:
        return
    user, password = given[0]
    for name, check in ((user, check_key_id), (password, check_secret)):
        source, value = _value_of(found, name)
        if not value:
            found.problems.add(source, f"is missing; set both {user} and {password}, or neither")
        try:
            check(value)
        except RequestInvalid as error:
            found.problems.add(source, error.message.partition(": ")[2])
        found.set(source, REPLACEMENTS[name], value, is_secret=True)
        found.variables[f"{REPLACEMENTS[name]}_FILE"] = ""
    for name in (name + form for pair in given[1:] for name in pair for form in ("", "_FILE")):
        if found.take(name):
            found.ignore(name, f"{user} and {password} override it")


def root_in(found: Translation) -> Root:
    """Return the root's credentials and the webhooks, once they are translated."""
    return Root(found.own(ID_VARIABLE), found.own(SECRET_VARIABLE), webhooks_in(found.variables))


def _value_of(found: Translation, name: str) -> tuple[str, str]:
    """Return (source, value). As on MinIO, a file overrides the variable, and any user may be able to read it."""
    value = found.take(name)
    source = f"{name}_FILE"
    if not (file := found.take(source)):
        return name, value
    path = SECRETS / file if os.path.lexists(SECRETS / file) else Path(file)
    if value and not lexists(path):
        found.ignore(source, f"{path} does not exist, so {name} applies")
        return name, value
    if value:
        found.ignore(name, f"{source} overrides it")
    return source, read_secret(source, path, found.problems, is_private=False).strip()
