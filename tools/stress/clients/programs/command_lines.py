"""Clients that are commands for the shell: aws, rclone, s3cmd, s5cmd."""

from tools.stress.clients.client import Client
from tools.stress.clients.matrix import SIZES, Commands, endurance_of, test_of
from tools.stress.clients.shell import ClientFailed, Shell, blocks

AWS = Commands(
    make="aws s3 mb s3://{bucket}",
    put="aws s3 cp {file} s3://{bucket}/{key}",
    get="aws s3 cp s3://{bucket}/{key} {file}",
    put_folder="aws s3 sync {folder} s3://{bucket}/tree/",
    get_folder="aws s3 sync s3://{bucket}/copy/ {folder}",
    copy_folder="aws s3 sync s3://{bucket}/tree/ s3://{bucket}/copy/",
    show="aws s3 ls --recursive s3://{bucket}",
    clear="aws s3 rm --recursive s3://{bucket}/",
    remove="aws s3 rb s3://{bucket}",
)
#: Older versions do not read AWS_ENDPOINT_URL.
AWS_BY_OPTION = Commands(*(one.replace("aws ", "aws --endpoint-url {endpoint} ") for one in AWS))
RCLONE = Commands(
    make="rclone mkdir dynafs:{bucket}",
    put="rclone copyto {file} dynafs:{bucket}/{key}",
    get="rclone copyto dynafs:{bucket}/{key} {file}",
    put_folder="rclone copy {folder} dynafs:{bucket}/tree",
    get_folder="rclone copy dynafs:{bucket}/copy {folder}",
    copy_folder="rclone copy dynafs:{bucket}/tree dynafs:{bucket}/copy",
    show="rclone lsf --recursive dynafs:{bucket}",
    clear="rclone delete dynafs:{bucket}",
    remove="rclone rmdir dynafs:{bucket}",
)
#: The example of its page that stores the shell's key.
S3CMD_SETTINGS = 1
S3CMD = Commands(
    make="s3cmd mb s3://{bucket}",
    put="s3cmd put {file} s3://{bucket}/{key}",
    get="s3cmd get --force s3://{bucket}/{key} {file}",
    put_folder="s3cmd sync {folder}/ s3://{bucket}/tree/",
    get_folder="s3cmd sync s3://{bucket}/copy/ {folder}/",
    copy_folder="s3cmd cp --recursive s3://{bucket}/tree/ s3://{bucket}/copy/",
    show="s3cmd ls --recursive s3://{bucket}",
    clear="s3cmd del --recursive --force s3://{bucket}/",
    remove="s3cmd rb s3://{bucket}",
)
S5CMD = Commands(
    make="s5cmd --endpoint-url {endpoint} mb s3://{bucket}",
    put="s5cmd --endpoint-url {endpoint} cp {file} s3://{bucket}/{key}",
    get="s5cmd --endpoint-url {endpoint} cp s3://{bucket}/{key} {file}",
    put_folder="s5cmd --endpoint-url {endpoint} cp {folder}/ s3://{bucket}/tree/",
    get_folder="s5cmd --endpoint-url {endpoint} cp s3://{bucket}/copy/* {folder}/",
    copy_folder="s5cmd --endpoint-url {endpoint} cp s3://{bucket}/tree/* s3://{bucket}/copy/",
    show="s5cmd --endpoint-url {endpoint} --retry-count 1 ls s3://{bucket}/*",
    clear="s5cmd --endpoint-url {endpoint} rm s3://{bucket}/*",
    remove="s5cmd --endpoint-url {endpoint} rb s3://{bucket}",
)


def test_aws(aws: Shell) -> None:
    """The matrix, what the page shows, and a sync that compares exact times."""
    test_of(AWS)(aws)
    aws.check_link(aws.run_page("aws"))
    aws("dynafs", "put", "photos/cat.jpg", "photos/2026/native.jpg")
    download = ("aws", "s3", "sync", "--exact-timestamps", "s3://photos/2026/", "back")
    aws(*download)
    aws.check_same("photos", "back")
    if "download:" in (output := aws(*download)):
        raise ClientFailed(f"a second sync fetched files again: {output}")


def test_older_aws(aws: Shell) -> None:
    """As `test_aws`, with the address as the page gives it to older versions."""
    test_of(AWS_BY_OPTION)(aws)
    aws.check_link(aws.run_page("aws", "\n".join(blocks("aws", "bash"))))


def test_rclone(rclone: Shell) -> None:
    """rclone also compares checksums, sends parts, and changes times by copies of files onto themselves."""
    test_of(RCLONE)(rclone)
    large = f"tree/{SIZES[-1]}"
    rclone("rclone", "copy", "tree", "dynafs:rclone-more/tree")
    rclone("rclone", "check", "tree", "dynafs:rclone-more/tree")
    parts = ("--s3-upload-cutoff", "5M", "--s3-chunk-size", "5M")
    rclone("rclone", "copyto", large, "dynafs:rclone-more/large", *parts)
    rclone("rclone", "moveto", "dynafs:rclone-more/large", "dynafs:rclone-more/moved")
    rclone("rclone", "copyto", "dynafs:rclone-more/moved", "back")
    rclone.check_same(large, "back")
    rclone("rclone", "touch", "--timestamp", "2020-02-03T04:05:06", "dynafs:rclone-more/tree/1")
    if "2020-02-03 04:05:06" not in rclone("rclone", "lsl", "dynafs:rclone-more"):
        raise ClientFailed("touch did not change the time of a file")
    rclone("rclone", "purge", "dynafs:rclone-more")
    rclone.check_link(rclone.run_page("rclone"))


def test_s3cmd(s3cmd: Shell) -> None:
    """s3cmd uses listings of version 1, ACLs, and region US."""
    s3cmd.check_link(s3cmd.run_page("s3cmd"))
    s3cmd.run_examples("s3cmd", S3CMD_SETTINGS)
    s3cmd("s3cmd", "setacl", "--acl-public", "s3://photos")
    s3cmd("s3cmd", "expire", "--expiry-days=30", "--expiry-prefix=tmp/", "s3://photos")
    test_of(S3CMD)(s3cmd)


def endure_s3cmd(s3cmd: Shell) -> None:
    """Needs the settings of the page, too."""
    s3cmd.run_examples("s3cmd", S3CMD_SETTINGS)
    endurance_of(S3CMD)(s3cmd)


def test_s5cmd(s5cmd: Shell) -> None:
    """s5cmd uses the older Go library."""
    test_of(S5CMD)(s5cmd)
    s5cmd.check_link(s5cmd.run_page("s5cmd"))


def test_curl(curl: Shell) -> None:
    """Only what the page shows."""
    curl.run_page("curl")
    curl.check_same("photos/cat.jpg", "back.jpg")


CLIENTS = (
    Client("aws", test_aws, endurance_of(AWS), pypi=("awscli>=1.40,<2",)),
    Client("aws2", test_older_aws, endurance_of(AWS_BY_OPTION), programs={"aws": "awscli"}),
    Client("rclone", test_rclone, endurance_of(RCLONE), conda=("rclone>=1.70,<2",)),
    Client("s3cmd", test_s3cmd, endure_s3cmd, is_patient=False, pypi=("s3cmd>=2.4,<3",)),
    Client("s5cmd", test_s5cmd, endurance_of(S5CMD), conda=("s5cmd>=2.2,<3",)),
    Client("curl", test_curl, is_patient=False, programs={"curl": "curl"}),
)
