/** Policies to start from. */

/** @param {...object} statements @returns {string} */
const policy = (...statements) => JSON.stringify({ Version: "2012-10-17", Statement: statements }, null, 2);

/** @param {string} bucket @returns {Record<string, string>} by their labels */
export function bucketExamples(bucket) {
  const arn = `arn:aws:s3:::${bucket}`;
  return {
    "Public folder": policy({ Sid: "PublicFolder", Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: `${arn}/public/*` }),
    "No deleting": policy({ Sid: "NoDeleting", Effect: "Deny", Principal: "*", Action: ["s3:DeleteObject", "s3:DeleteObjectVersion"], Resource: `${arn}/*` }),
  };
}

const HOME = "${aws:username}/*";

/** A Deny alone would leave a service account with nothing. */
export const ACCOUNT_EXAMPLES = {
  "Read only": policy({ Sid: "ReadOnly", Effect: "Allow", Action: ["s3:GetObject", "s3:ListBucket"], Resource: "arn:aws:s3:::*" }),
  "One bucket": policy({ Sid: "OneBucket", Effect: "Allow", Action: "s3:*", Resource: ["arn:aws:s3:::photos", "arn:aws:s3:::photos/*"] }),
};

export const KEY_EXAMPLES = {
  "Home folder": policy(
    { Sid: "ListHome", Effect: "Allow", Action: ["s3:ListBucket", "s3:ListBucketVersions"], Resource: "arn:aws:s3:::home", Condition: { StringLike: { "s3:prefix": HOME } } },
    {
      Sid: "UseHome", Effect: "Allow",
      Action: ["s3:GetObject", "s3:GetObjectVersion", "s3:PutObject", "s3:DeleteObject", "s3:ListMultipartUploadParts", "s3:AbortMultipartUpload"],
      Resource: `arn:aws:s3:::home/${HOME}`,
    },
  ),
  "One network only": policy({ Sid: "OneNetwork", Effect: "Deny", Action: "s3:*", Resource: "arn:aws:s3:::*", Condition: { NotIpAddress: { "aws:SourceIp": "192.0.2.0/24" } } }),
};
