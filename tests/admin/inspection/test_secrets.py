"""No setting or log event shows a secret, and the log's memory is bounded."""

import msgspec
import pytest

from dynafs.admin.inspection.settings import shown_settings
from dynafs.config.loading import draft_settings
from dynafs.config.origins import program_origins
from dynafs.config.redaction import Redactor
from dynafs.config.sections import MemberSettings, Settings, fields_of
from dynafs.local.observe.recent_log import EVENT_LENGTH_MAX, LEVEL_EVENTS_MAX, RecentLog
from tests.support.local_cluster import SECRET
from tests.support.lost_nodes import run

#: Settings with free text that is no secret. A new one goes here, or into SECRET_FIELDS.
PUBLIC = {
    "node": "name data_dir listen advertise zone machine disk",
    "cluster": "id secret_file secret_previous_file members seeds",
    "http": "listen shared_listen advertise tls_certificate tls_key tls_names token_file allowed_hosts trusted_proxies",
    "s3": "listen domains allowed_origins shared_listen public_url region",
    "storage": "index_dir",
    "audit": "path read_buckets",
    "outbound": "proxy no_proxy proxy_secret_file",
    "encryption": "master_key_file master_key_previous_file",
    "website": "listen domains public_url",
}
WITHOUT_TEXT = (
    msgspec.inspect.IntType | msgspec.inspect.FloatType | msgspec.inspect.BoolType | msgspec.inspect.LiteralType
)


def test_only_settings_that_are_known_to_be_public_show_their_text():
    def filled(section):
        texts = [one for one in fields_of(section) if not isinstance(msgspec.inspect.type_info(one.type), WITHOUT_TEXT)]
        return section(**{one.name: f"<text of {one.name}>" for one in texts})

    settings = Settings(**{one.name: filled(one.type) for one in fields_of(Settings)})
    shown = {one.name for one in shown_settings(settings, program_origins(settings)) if "<text" in str(one)}
    assert shown == {f"{section}.{field}" for section, fields in PUBLIC.items() for field in fields.split()}
    assert MemberSettings.__struct_fields__ == ("node", "address", "zone", "weight")


def test_urls_in_settings_show_no_credentials():
    url = "http://me:hunter2@proxy:3128/hunter2?key=hunter2"
    settings = draft_settings({"outbound": {"proxy": url}, "s3": {"allowed_origins": [url]}})
    text = str(shown_settings(settings, program_origins(settings)))
    assert (text.count("http://proxy:3128/..."), "hunter2" in text) == (2, False)


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("ValueError: 'hunter2'", "ValueError: '...'"),
        (
            "no answer from https://a:p@ss@chat.example/hooks/T0KEN in 5 s",
            "no answer from https://chat.example/... in 5 s",
        ),
        ("Authorization: Bearer id.abc", "Authorization: Bearer ..."),
        ("/b/k?X-Amz-Signature=abc&x=1", "/b/k?X-Amz-Signature=...&x=1"),
        ("/mnt/\udcff", "/mnt/\\udcff"),
    ],
)
def test_text_of_events_is_safe_to_send(text, shown):
    assert Redactor(draft_settings({"http": {"token": "hunter2"}}))(text) == shown


def test_chatter_pushes_out_no_warning_and_long_values_keep_their_ends():
    log, event = RecentLog(), {"event": "job.failed", "timestamp": "1970-01-01T00:00:02Z"}
    log.keep(None, "", event | {"level": "warning", "exception": f"first{'x' * 10**5}last", "job": "walk"})
    for _ in range(LEVEL_EVENTS_MAX + 1):
        log.keep(None, "", event | {"level": "info"})
    assert (len(log.of_level("info")), log.dropped_ms) == (LEVEL_EVENTS_MAX, {"info": 2000})
    [warning] = log.of_level("warning")
    text = "".join(warning.fields.values())
    assert (len(text) <= EVENT_LENGTH_MAX, text.replace("x", "")) == (True, "first [...] lastwalk")


async def test_the_command_prints_neither_secrets_nor_control_characters(cluster, monkeypatch):
    log, text = RecentLog(), f"\x1b[2J\u202e{SECRET}"
    monkeypatch.setattr("dynafs.admin.inspection.logs.RECENT_LOG", log)
    event = {"event": "job.failed", "level": "error", "timestamp": "2026-01-01T00:00:00Z"}
    log.keep(None, "", event | {"key": text, "path": "a\nb", "exception": text})
    shown = r'n2 error job.failed key=\x1b[2J\u202e... path="a\nb" \x1b[2J\u202e...'
    assert shown in await run(cluster, "logs --node n2")
