// What the store should hold. A file carries it from one command to the next.

package main

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"sort"
)

type object struct {
	Name   string
	CRC32C uint32
}

// A share belongs to one worker, so that none reads what another has deleted.
type share struct {
	Prefix  string
	Objects []object
	// Deleted since the last check.
	Deleted []object
}

// A pool has objects of one size.
type pool struct {
	SizeBytes int
	Shares    [workerCount]share
}

// newPool picks an unused prefix, so that listings do not pay for what earlier loads have deleted.
func newPool(sizeBytes int) *pool {
	created := &pool{SizeBytes: sizeBytes}
	prefix := randomBytes(4)
	for number := range created.Shares {
		created.Shares[number].Prefix = fmt.Sprintf("%x/%d/", prefix, number)
	}
	return created
}

// loadPool returns the objects of each share in the order of a listing.
func loadPool(path string) *pool {
	loaded := &pool{}
	exitOn(json.Unmarshal(must(os.ReadFile(path)), loaded))
	for _, one := range loaded.Shares {
		sort.Slice(one.Objects, func(a, b int) bool { return one.Objects[a].Name < one.Objects[b].Name })
	}
	return loaded
}

func (p *pool) save(path string) {
	exitOn(os.WriteFile(path, must(json.Marshal(p)), 0o600))
}

// takeForDeletion moves up to `count` objects to the deleted ones, and returns them.
func (s *share) takeForDeletion(count int) []object {
	taken := atMost(count, s.Objects)
	s.Objects = s.Objects[len(taken):]
	s.Deleted = append(s.Deleted, taken...)
	return taken
}

func atMost(count int, objects []object) []object {
	if len(objects) > count {
		return objects[:count]
	}
	return objects
}

func randomBytes(count int) []byte {
	random := make([]byte, count)
	must(rand.Read(random))
	return random
}
