// The load generator of `tools/dev bench mixed`. It uses MinIO's SDK for Go, as warp does.
//
//	generator -pool FILE -bucket NAME -size BYTES -objects COUNT fill
//	generator -pool FILE -bucket NAME -duration 2s mixed|get|put|stat|list|delete
//	generator -pool FILE -bucket NAME check
//
// The store is AWS_ENDPOINT_URL. The generator prints its figures as JSON, and exits with 1 at the first request that
// fails or gets a wrong response. The check is a command of its own, so that the caller can leave it out of the
// store's processor time.
package main

import (
	"encoding/json"
	"flag"
	"log"
	"net/url"
	"os"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// The default of warp.
const workerCount = 20

var (
	poolPath  = flag.String("pool", "", "the file that remembers the objects")
	bucket    = flag.String("bucket", "", "an existing bucket")
	sizeBytes = flag.Int("size", 0, "for fill: the size of each object")
	objects   = flag.Int("objects", 0, "for fill: the number of objects")
	duration  = flag.Duration("duration", 0, "the time after which a load starts no more requests")
)

func main() {
	log.SetFlags(0)
	flag.Parse()
	command := flag.Arg(0)
	job, isKnown := jobs[command]
	if !isKnown {
		log.Fatalf("there is no command %q", command)
	}
	var stored *pool
	if command == "fill" {
		stored = newPool(*sizeBytes)
	} else {
		stored = loadPool(*poolPath)
	}
	figures := measure(newWorkers(newClient(), stored), job)
	stored.save(*poolPath)
	exitOn(json.NewEncoder(os.Stdout).Encode(figures))
}

func newClient() *minio.Client {
	endpoint := must(url.Parse(os.Getenv("AWS_ENDPOINT_URL")))
	isSecure := endpoint.Scheme == "https"
	transport := must(minio.DefaultTransport(isSecure))
	transport.MaxIdleConnsPerHost = workerCount
	// The SDK counts attempts here. A retry would hide a failed request.
	minio.MaxRetry = 1
	return must(minio.New(endpoint.Host, &minio.Options{
		Creds:     credentials.NewEnvAWS(),
		Secure:    isSecure,
		Region:    os.Getenv("AWS_REGION"),
		Transport: transport,
	}))
}

type report struct {
	Operations int     `json:"operations"`
	TimeS      float64 `json:"time_s"`
	SlowestS   float64 `json:"slowest_s"`
}

// measure runs a job on all workers. The time lasts until the last of them has ended.
func measure(workers []*worker, job func(*worker)) report {
	// Otherwise the slowest request would be one that waited for the TLS handshakes.
	inParallel(workers, (*worker).connect)
	began := time.Now()
	inParallel(workers, func(w *worker) {
		w.deadline = began.Add(*duration)
		job(w)
	})
	total := report{TimeS: time.Since(began).Seconds()}
	for _, w := range workers {
		total.Operations += w.operations
		if w.slowest.Seconds() > total.SlowestS {
			total.SlowestS = w.slowest.Seconds()
		}
	}
	return total
}

func inParallel(workers []*worker, job func(*worker)) {
	var group sync.WaitGroup
	for _, w := range workers {
		group.Add(1)
		go func(w *worker) {
			defer group.Done()
			job(w)
		}(w)
	}
	group.Wait()
}

// Only the first failure is printed, because the caller shows the end of the output.
var firstFailure sync.Once

func fail(format string, values ...any) {
	firstFailure.Do(func() { log.Fatalf(format, values...) })
}

func exitOn(err error) {
	if err != nil {
		fail("%v", err)
	}
}

func must[T any](value T, err error) T {
	exitOn(err)
	return value
}
