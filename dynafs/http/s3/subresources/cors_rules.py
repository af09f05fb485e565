"""CORS rules as S3 clients write and read them."""

import re
from collections.abc import Mapping

from dynafs.core.files.cors import AGE_S_MAX, RULES_MAX, Cors, CorsRule
from dynafs.errors import RequestInvalid
from dynafs.http.s3.documents import Content, Element
from dynafs.http.s3.errors import S3Error


def shown(rule: CorsRule) -> Mapping[str, Content]:
    """Return the contents of a CORSRule element."""
    return {
        "ID": rule.id or None,
        "AllowedHeader": rule.headers,
        "AllowedMethod": rule.methods,
        "AllowedOrigin": rule.origins,
        "ExposeHeader": rule.exposed,
        "MaxAgeSeconds": rule.age_s,
    }


def rules_in(document: Element) -> Cors:
    """Return the rules of a CORSConfiguration document. Raises S3Error."""
    found = Cors(tuple(map(_rule_in, document.all("CORSRule"))))
    if not 0 < len(found.rules) <= RULES_MAX:
        raise S3Error("MalformedXML", f"a CORSConfiguration has 1 to {RULES_MAX} rules")
    try:
        found.check()
    except RequestInvalid as error:
        raise S3Error("InvalidRequest", error.reason) from None
    return found


def _rule_in(element: Element) -> CorsRule:
    origins, methods, headers, exposed = (
        tuple(one.text.strip() for one in element.all(name))
        for name in ("AllowedOrigin", "AllowedMethod", "AllowedHeader", "ExposeHeader")
    )
    if not origins or not methods:
        raise S3Error("MalformedXML", "a CORSRule has an AllowedOrigin and an AllowedMethod")
    age = element.get("MaxAgeSeconds")
    rule_id = element.get("ID") or ""
    if age is not None and not (re.fullmatch(r"\s*[0-9]{1,10}\s*", age, re.ASCII) and int(age) < AGE_S_MAX):
        raise S3Error("MalformedXML", "MaxAgeSeconds is a number of seconds")
    return CorsRule(origins, methods, headers, exposed, None if age is None else int(age), rule_id)
