package main

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

type work int

const (
	reading work = iota
	putting
	swapping
	renewing
	locking
	proclaiming
	observing
	workCount
)

// How often each kind of work must succeed in a round.
var round = [workCount]int{
	reading: 20, putting: 10, swapping: 3, renewing: 2, locking: 2, proclaiming: 2, observing: 1,
}

// A recorder collects the history from all clients.
type recorder struct {
	start   time.Time
	numbers atomic.Int64

	mutex     sync.Mutex
	history   history
	successes [workCount]int
	rounds    int
}

func newRecorder(clients int) *recorder {
	return &recorder{
		start: time.Now(),
		history: history{
			watches:   make([][]event, clients),
			observers: make([][]event, clients),
			promised:  map[string]time.Duration{},
			deleted:   map[string]time.Duration{},
		},
	}
}

func (r *recorder) now() time.Duration {
	return time.Since(r.start)
}

// unique returns a text that no other call returns.
func (r *recorder) unique() string {
	return fmt.Sprint(r.numbers.Add(1))
}

// update gives `change` the history, while no other client uses it.
func (r *recorder) update(change func(*history)) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	change(&r.history)
}

// succeeded counts a success, and prints a line if it completes a round.
func (r *recorder) succeeded(done work) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.successes[done]++
	for each, needed := range round {
		if r.successes[each] < needed {
			return
		}
	}
	r.successes = [workCount]int{}
	r.rounds++
	fmt.Println("round", r.rounds)
}
