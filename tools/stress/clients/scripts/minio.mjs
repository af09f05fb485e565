// MinIO's library for JavaScript.

import { Client, CopyDestinationOptions, CopySourceOptions } from "minio";

import { run } from "./files.mjs";

const url = new URL(process.env.AWS_ENDPOINT_URL);
const client = new Client({
    endPoint: url.hostname,
    port: Number(url.port),
    useSSL: url.protocol === "https:",
    accessKey: process.env.AWS_ACCESS_KEY_ID,
    secretKey: process.env.AWS_SECRET_ACCESS_KEY,
    partSize: 5 * 1024 * 1024,
});

/** Copy a file. The library does not encode "+" in the name of the source, which S3 reads as a space. */
async function copy(bucket, source, key) {
    if (source.includes("+")) return client.putObject(bucket, key, await client.getObject(bucket, source));
    const target = new CopyDestinationOptions({ Bucket: bucket, Object: key });
    return client.copyObject(new CopySourceOptions({ Bucket: bucket, Object: source }), target);
}

await run({
    make: (bucket) => client.makeBucket(bucket),
    put: (bucket, key, file) => client.fPutObject(bucket, key, file),
    get: (bucket, key, file) => client.fGetObject(bucket, key, file),
    copy,
    keys: async (bucket, prefix) => {
        const found = [];
        for await (const one of client.listObjectsV2(bucket, prefix, true)) found.push(one.name);
        return found;
    },
    delete: (bucket, keys) => client.removeObjects(bucket, keys),
    remove: (bucket) => client.removeBucket(bucket),
});
