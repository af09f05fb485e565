// The requests of a worker. Each compares the response with the pool, and returns the number of objects it covered.

package main

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand"
	"time"

	"github.com/minio/minio-go/v7"
)

// The default of warp.
const deleteBatchSize = 100

var (
	ctx = context.Background()
	// Processors compute this CRC at many gigabytes a second, so it takes little from the store.
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

type worker struct {
	*share
	client     *minio.Client
	body       []byte
	readBuffer []byte
	noise      cipher.Stream
	random     *rand.Rand

	deadline   time.Time
	operations int
	slowest    time.Duration
}

func newWorkers(client *minio.Client, stored *pool) []*worker {
	var workers []*worker
	for number := range stored.Shares {
		key := randomBytes(aes.BlockSize)
		workers = append(workers, &worker{
			share:      &stored.Shares[number],
			client:     client,
			body:       make([]byte, stored.SizeBytes),
			readBuffer: make([]byte, 32<<10),
			noise:      cipher.NewCTR(must(aes.NewCipher(key)), key),
			random:     rand.New(rand.NewSource(time.Now().UnixNano() + int64(number))),
		})
	}
	return workers
}

func (w *worker) connect() {
	must(w.client.BucketExists(ctx, *bucket))
}

func (w *worker) pick() object {
	return w.Objects[w.random.Intn(len(w.Objects))]
}

func (w *worker) sizeBytes() int64 {
	return int64(len(w.body))
}

func (w *worker) put() int {
	// New bytes each time, because stores deduplicate and compress.
	w.noise.XORKeyStream(w.body, w.body)
	name := fmt.Sprintf("%s%016x.rnd", w.Prefix, w.random.Uint64())
	must(w.client.PutObject(ctx, *bucket, name, bytes.NewReader(w.body), w.sizeBytes(), minio.PutObjectOptions{}))
	w.Objects = append(w.Objects, object{name, crc32.Checksum(w.body, castagnoli)})
	return 1
}

func (w *worker) get() int {
	wanted := w.pick()
	response := must(w.client.GetObject(ctx, *bucket, wanted.Name, minio.GetObjectOptions{}))
	defer response.Close()
	checksum := crc32.New(castagnoli)
	w.expectSize("GET", wanted.Name, must(io.CopyBuffer(checksum, response, w.readBuffer)))
	if checksum.Sum32() != wanted.CRC32C {
		fail("GET %s has wrong bytes: CRC-32C %08x instead of %08x", wanted.Name, checksum.Sum32(), wanted.CRC32C)
	}
	return 1
}

func (w *worker) stat() int {
	name := w.pick().Name
	found := must(w.client.StatObject(ctx, *bucket, name, minio.StatObjectOptions{}))
	w.expectSize("HEAD", name, found.Size)
	return 1
}

func (w *worker) list() int {
	count := 0
	for found := range w.client.ListObjects(ctx, *bucket, minio.ListObjectsOptions{Prefix: w.Prefix, Recursive: true}) {
		exitOn(found.Err)
		if count == len(w.Objects) {
			fail("the listing has %s, which should not exist", found.Key)
		}
		if wanted := w.Objects[count].Name; found.Key != wanted {
			fail("the listing has %s instead of %s", found.Key, wanted)
		}
		w.expectSize("the listing of", found.Key, found.Size)
		count++
	}
	if count < len(w.Objects) {
		fail("the listing lacks %s", w.Objects[count].Name)
	}
	return count
}

func (w *worker) deleteOne() int {
	name := w.takeForDeletion(1)[0].Name
	exitOn(w.client.RemoveObject(ctx, *bucket, name, minio.RemoveObjectOptions{}))
	return 1
}

func (w *worker) deleteBatch() int {
	taken := w.takeForDeletion(deleteBatchSize)
	batch := make(chan minio.ObjectInfo, len(taken))
	for _, one := range taken {
		batch <- minio.ObjectInfo{Key: one.Name}
	}
	close(batch)
	for failure := range w.client.RemoveObjects(ctx, *bucket, batch, minio.RemoveObjectsOptions{}) {
		exitOn(failure.Err)
	}
	return len(taken)
}

func (w *worker) expectGone(name string) {
	_, err := w.client.StatObject(ctx, *bucket, name, minio.StatObjectOptions{})
	if err == nil {
		fail("HEAD finds %s, which was deleted", name)
	}
	if minio.ToErrorResponse(err).Code != "NoSuchKey" {
		exitOn(err)
	}
}

func (w *worker) expectSize(request string, name string, sizeBytes int64) {
	if sizeBytes != w.sizeBytes() {
		fail("%s %s has %d bytes instead of %d", request, name, sizeBytes, w.sizeBytes())
	}
}
