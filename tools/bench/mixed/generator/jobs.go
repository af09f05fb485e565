// What each worker does under each command.

package main

import (
	"sync/atomic"
	"time"
)

// For each worker. The listing covers the other deleted objects at a fraction of the cost.
const deletedHeadsMax = 10

type request func(*worker) int

var (
	get       request = (*worker).get
	stat      request = (*worker).stat
	put       request = (*worker).put
	deleteOne request = (*worker).deleteUnlessLast
)

var jobs = map[string]func(*worker){
	"fill":   (*worker).fill,
	"mixed":  untilDeadline((*worker).nextOfMix),
	"get":    untilDeadline(get),
	"put":    untilDeadline(put),
	"stat":   untilDeadline(stat),
	"list":   untilDeadline((*worker).list),
	"delete": (*worker).deleteAll,
	"check":  (*worker).check,
}

// The mix of warp: 45 % GET, 30 % HEAD, 15 % PUT and 10 % DELETE. The workers go through it together. With random
// choices, the rate of a short run would depend on how many PUTs it happened to draw.
var mix = [...]request{
	get, stat, put, get, stat, get, deleteOne, get, stat, put,
	get, stat, get, get, stat, put, get, deleteOne, stat, get,
}
var mixPosition atomic.Uint64

func untilDeadline(send request) func(*worker) {
	return func(w *worker) {
		for time.Now().Before(w.deadline) {
			w.timed(send)
		}
	}
}

func (w *worker) timed(send request) {
	began := time.Now()
	w.operations += send(w)
	if took := time.Since(began); took > w.slowest {
		w.slowest = took
	}
}

func (w *worker) nextOfMix() int {
	return mix[mixPosition.Add(1)%uint64(len(mix))](w)
}

// deleteUnlessLast leaves the worker an object to read.
func (w *worker) deleteUnlessLast() int {
	if len(w.Objects) == 1 {
		return w.put()
	}
	return w.deleteOne()
}

func (w *worker) fill() {
	for len(w.Objects) < *objects/workerCount {
		w.timed(put)
	}
}

// deleteAll ignores the deadline, so that all stores delete the same number of objects.
func (w *worker) deleteAll() {
	for len(w.Objects) > 0 {
		w.timed((*worker).deleteBatch)
	}
}

// check verifies what a load has written and deleted.
func (w *worker) check() {
	w.list()
	for _, deleted := range atMost(deletedHeadsMax, w.Deleted) {
		w.expectGone(deleted.Name)
	}
	w.Deleted = nil
	if len(w.Objects) > 0 {
		w.get()
	}
}
