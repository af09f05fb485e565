"""Finds each client's recipe in the manual."""

from pathlib import Path

PAGES = Path(__file__).parents[3] / "dynafs/docs/clients"
SCRIPTS = Path(__file__).parent / "scripts"
#: The page and the heading of each recipe. One that only teaches a client's own commands is not in the manual.
RECIPES = {
    "aws": ("tools", "AWS CLI"),
    "rclone": ("tools", "rclone"),
    "mc": ("tools", "mc"),
    "s3cmd": ("tools", "s3cmd"),
    "s5cmd": ("tools", "s5cmd"),
    "curl": ("tools", "curl"),
    "mounts": ("tools", "Mounts"),
    "versions": (str(SCRIPTS / "versions"), "Versions and locks"),
    "boto3": ("libraries", "boto3"),
    "javascript": ("libraries", "AWS SDK for JavaScript"),
    "minio-python": ("libraries", "MinIO SDK for Python"),
    "minio-javascript": ("libraries", "MinIO SDK for JavaScript"),
    "dataframes": ("libraries", "pandas, Arrow and Polars"),
    "duckdb": ("libraries", "DuckDB"),
    "delta-lake": ("libraries", "Delta Lake"),
    "iceberg": ("libraries", "Iceberg"),
    "restic": ("applications", "restic"),
    "pgbackrest": ("applications", "pgBackRest"),
    "docker-registry": ("applications", "Docker registry"),
    "juicefs": ("applications", "JuiceFS"),
    "nextcloud": ("applications", "Nextcloud"),
    "terraform": ("applications", "Terraform state"),
    "terraform-aws": ("applications", "Terraform's AWS provider"),
}


def recipe(name: str) -> str:
    """Return a client's section. If it creates no key, the top of its page comes first, which creates a shared one."""
    page, heading = RECIPES[name]
    top, *sections = (PAGES / f"{page}.md").read_text().split("\n## ")
    (section,) = (one for one in sections if one.startswith(f"{heading}\n"))
    return section if "dynafs key create" in section else top + section
