// The commands of the test, for a library that stores, reads and copies one file at a time.

import { readdir } from "node:fs/promises";

/** Run the command in the arguments: NAME BUCKET [ARGUMENT ...]. s3: what the library does. */
export async function run(s3) {
    const [name, bucket, ...rest] = process.argv.slice(2);
    const commands = {
        make: () => s3.make(bucket),
        put: (key, file) => s3.put(bucket, key, file),
        get: (key, file) => s3.get(bucket, key, file),
        putFolder: async (folder) => {
            for (const one of await readdir(folder)) await s3.put(bucket, `tree/${one}`, `${folder}/${one}`);
        },
        copyFolder: async () => {
            for (const key of await s3.keys(bucket, "tree/")) await s3.copy(bucket, key, key.replace("tree/", "copy/"));
        },
        getFolder: async (folder) => {
            for (const key of await s3.keys(bucket, "copy/")) await s3.get(bucket, key, key.replace("copy", folder));
        },
        show: async () => console.log(await s3.keys(bucket, "")),
        clear: async () => s3.delete(bucket, await s3.keys(bucket, "")),
        remove: () => s3.remove(bucket),
    };
    await commands[name](...rest);
}
