"""Terraform: its state in a bucket, with a lock that only one run can hold."""

import time

from tools.stress.clients.client import Client
from tools.stress.clients.shell import ClientFailed, Shell

LOCK = "network/terraform.tfstate.tflock"
WAIT_S_MAX = 30
#: Holds the lock until a file disappears.
SLOW_CHANGE = """
resource "terraform_data" "slow" {
  provisioner "local-exec" {
    command = "while [ -e busy ]; do sleep 0.1; done"
  }
}
"""


def test(terraform: Shell) -> None:
    """Apply the page's configuration, run two at the same time, and use another workspace."""
    terraform = terraform.with_key_of("terraform")
    terraform.run_examples("terraform", before="touch busy")
    (terraform.work / "slow.tf").write_text(SLOW_CHANGE)
    apply = ("terraform", "apply", "-auto-approve", "-no-color", "-input=false")
    with terraform.background(*apply):
        deadline = time.monotonic() + WAIT_S_MAX
        while LOCK not in terraform.keys("terraform"):
            if time.monotonic() > deadline:
                raise ClientFailed("terraform did not make its lock")
            time.sleep(0.1)
        try:
            terraform(*apply)
        except ClientFailed as error:
            if "Error acquiring the state lock" not in str(error):
                raise
        else:
            raise ClientFailed("two runs held the lock at the same time")
        (terraform.work / "busy").unlink()
        while LOCK in terraform.keys("terraform"):
            if time.monotonic() > deadline:
                raise ClientFailed("terraform did not remove its lock")
            time.sleep(0.1)
    terraform(*apply)
    for command in ("workspace new staging", "apply -auto-approve", "workspace select default"):
        terraform("terraform", *command.split())
    if "staging" not in terraform("terraform", "workspace", "list"):
        raise ClientFailed("terraform does not list its workspaces")


CLIENTS = (Client("terraform", test, is_patient=False, programs={"terraform": "terraform (from HashiCorp)"}),)
