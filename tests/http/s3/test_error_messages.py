"""Programs recognize everyday errors by Amazon's messages."""

import pytest
from botocore.exceptions import ClientError


@pytest.mark.parametrize(
    ("operation", "arguments", "message", "detail"),
    [
        ("get_object", {"Key": "gone"}, "The specified key does not exist.", "own/gone"),
        ("copy_object", {"Key": "k", "CopySource": "own/gone"}, "The specified key does not exist.", "own/gone"),
        ("list_objects_v2", {"Bucket": "gone"}, "The specified bucket does not exist", "gone"),
        ("delete_bucket", {}, "The bucket you tried to delete is not empty", "own"),
        ("get_object", {"Key": "k", "Range": "bytes=9-"}, "The requested range is not satisfiable", "3"),
        (
            "put_object",
            {"Key": "k", "IfNoneMatch": "*"},
            "At least one of the pre-conditions you specified did not hold",
            "If-None-Match",
        ),
    ],
)
async def test_the_message_is_amazons_and_the_details_are_ours(own, operation, arguments, message, detail):
    s3 = await own[0].client("all", rights={"*": ("admin",)})
    await s3.put_object(Bucket="own", Key="k", Body=b"abc")
    with pytest.raises(ClientError) as caught:
        await getattr(s3, operation)(**{"Bucket": "own"} | arguments)
    assert caught.value.response["Error"]["Message"] == message
    assert detail in caught.value.response["Error"]["Details"]
