// The AWS SDK for JavaScript, with its uploads in parts.

import { createReadStream, createWriteStream } from "node:fs";
import { pipeline } from "node:stream/promises";

import {
    CopyObjectCommand,
    CreateBucketCommand,
    DeleteBucketCommand,
    DeleteObjectsCommand,
    GetObjectCommand,
    S3Client,
    paginateListObjectsV2,
} from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";

import { run } from "./files.mjs";

const client = new S3Client({ forcePathStyle: true });

await run({
    make: (Bucket) => client.send(new CreateBucketCommand({ Bucket })),
    put: (Bucket, Key, file) => new Upload({ client, params: { Bucket, Key, Body: createReadStream(file) } }).done(),
    get: async (Bucket, Key, file) => {
        const { Body } = await client.send(new GetObjectCommand({ Bucket, Key }));
        await pipeline(Body, createWriteStream(file));
    },
    copy: (Bucket, source, Key) =>
        client.send(new CopyObjectCommand({ Bucket, Key, CopySource: `${Bucket}/${encodeURIComponent(source)}` })),
    keys: async (Bucket, Prefix) => {
        const found = [];
        for await (const page of paginateListObjectsV2({ client }, { Bucket, Prefix })) {
            found.push(...(page.Contents ?? []).map(({ Key }) => Key));
        }
        return found;
    },
    delete: (Bucket, keys) =>
        client.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects: keys.map((Key) => ({ Key })) } })),
    remove: (Bucket) => client.send(new DeleteBucketCommand({ Bucket })),
});
