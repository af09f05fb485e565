"""Uploads by forms of web pages (PostObject): a page of a site puts files into a bucket without having its key.

Problem: the site signs a policy once; what a browser sends with it is the visitor's choice.

Rule: every field must meet a condition of the policy, and nothing is stored that no condition allows (`policy`, pure).
`fields` reads what comes before the file, `upload` checks it and stores the file as it arrives. A missing field
counts as empty, so ["starts-with", "$Content-Type", ""] makes that field optional. A field Content-MD5 is verified
against the contents.

Tested: tests/http/s3/test_forms.py, with forms that boto3 signs.
"""

from dynafs.http.s3.forms.upload import FormUploads, is_form

__all__ = ["FormUploads", "is_form"]
