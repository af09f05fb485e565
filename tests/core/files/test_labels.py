"""Tags, and the texts of a file that travel in header fields."""

from base64 import b64encode

import pytest

from dynafs.core.files.content_encoding import without_framing
from dynafs.core.files.encoded_words import decoded, encoded
from dynafs.core.files.tags import decoded_tags, encoded_tags, has_tags
from dynafs.core.files.version import TAGS_FIELD
from tests.support.file_rules import invalid_place, plain_file

pytestmark = pytest.mark.everyday


def test_tags_are_stored_in_the_order_of_their_keys():
    assert encoded_tags([("b", ""), ("a", "1")], 2) == '{"a":"1","b":""}'
    assert encoded_tags([], 2) == ""
    assert decoded_tags("") == {}


def test_tags_follow_the_limits_of_s3():
    for key, value in [("k", ""), ("é" * 128, "é" * 256), ("aws", "aws:"), ("_ .:/=+-@9", "_ .:/=+-@9")]:
        assert decoded_tags(encoded_tags([(key, value)], 1)) == {key: value}
    for key, value in [
        ("", ""),
        ("k" * 129, ""),
        ("k", "v" * 257),
        ("AWS:k", ""),
        ("k*", ""),
        ("k", "v\n"),
        ("ok", ""),
    ]:
        assert invalid_place(encoded_tags, [("ok", "1"), (key, value)], 10) == ("tags", key)
    assert invalid_place(encoded_tags, [("a", ""), ("b", "")], 1) == ("tags",)


def test_file_has_tags_if_it_has_each_with_its_value():
    version = plain_file(metadata={TAGS_FIELD: '{"a":"1","b":"2"}'})
    for wanted in (None, {}, {"a": "1"}, {"a": "1", "b": "2"}):
        assert has_tags(version, wanted)
        assert has_tags(plain_file(), wanted) is (not wanted)
    for wanted in ({"a": "2"}, {"a": "1", "b": "1"}, {"a": "1", "c": ""}):
        assert not has_tags(version, wanted)


def test_content_encoding_loses_only_the_framing_of_the_upload():
    for sent, kept in {
        "aws-chunked": "",
        "AWS-Chunked ,\tgzip": "gzip",
        "gzip, br ,\taws-chunked": "gzip, br",
        "aws-chunked,X-Zip": "X-Zip",
        " gzip , br ": " gzip , br ",
        "X-aws-chunked": "X-aws-chunked",
    }.items():
        assert without_framing(sent) == kept


def word(data):
    return f"=?UTF-8?B?{b64encode(data).decode()}?="


def test_text_beyond_ascii_travels_as_an_encoded_word():
    for text, sent in {"plain": "plain", "é": "=?UTF-8?B?w6k=?=", "日本\t~": word("日本\t~".encode())}.items():
        assert (encoded(text), decoded(sent)) == (sent, text)


def test_word_that_no_node_would_send_is_kept_as_it_came():
    unusable = [word(b"ascii"), word(b"\xff"), word("é\n".encode()), word("é\x7f".encode())]
    for value in (*unusable, "=?UTF-8?B?w6k?=", "=?UTF-8?B?w6l=?=", "=?utf-8?b?w6k=?=", "=?UTF-8?B?w6k=?= more"):
        assert decoded(value) == value
