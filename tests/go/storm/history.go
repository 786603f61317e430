package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Each kind of work has its own keys.
const (
	registerPrefix = "register/"
	leasePrefix    = "lease/"
	lockName       = "lock"
	counterKey     = "counter"
	electionName   = "election"
)

// An event is a put or a deletion.
type event struct {
	key string
	// A deletion has only a modRevision.
	entry
}

func (e event) isDeletion() bool {
	return e.version == 0
}

// An acquisition is a client's claim that its key held the lock at a revision.
type acquisition struct {
	key      string
	revision int64
}

// A history is all that the clients saw. Times count from the start of the storm.
type history struct {
	// All events, read after the faults.
	log        []event
	operations []operation
	// The events of each watch.
	watches [][]event
	// For each leased key, the time until which it must exist.
	promised map[string]time.Duration
	// For each key, the time at which a watch first reported its deletion.
	deleted      map[string]time.Duration
	acquisitions []acquisition
	// The leaders that each observer of the election saw.
	observers [][]event
}

func (h *history) summary() string {
	unanswered := 0
	for _, op := range h.operations {
		if !op.isAnswered {
			unanswered++
		}
	}
	return fmt.Sprintf("%d operations (%d without an answer), %d events, %d leases, %d locks",
		len(h.operations), unanswered, len(h.log), len(h.promised), len(h.acquisitions))
}

// check returns the first violation of each guarantee.
func (h *history) check() error {
	return errors.Join(
		checkRegisters(h.operations, h.log),
		h.checkWatches(),
		h.checkLeases(),
		h.checkLock(),
		h.checkCounter(),
		h.checkElection(),
	)
}

func (h *history) checkWatches() error {
	// An empty store has revision 1, and each later revision has at least one event.
	previous := int64(1)
	for _, e := range h.log {
		if e.modRevision != previous && e.modRevision != previous+1 {
			return fmt.Errorf("the log has a gap after revision %d", previous)
		}
		previous = e.modRevision
	}
	for number, watch := range h.watches {
		if !slices.Equal(watch, h.log) {
			return fmt.Errorf("watch %d missed, repeated or changed an event", number)
		}
	}
	return nil
}

func (h *history) checkLeases() error {
	for key, promised := range h.promised {
		if deleted, isDeleted := h.deleted[key]; isDeleted && deleted < promised {
			return fmt.Errorf("the lease of %s expired %v early", key, promised-deleted)
		}
	}
	remaining := map[string]bool{}
	for _, e := range h.log {
		if e.isDeletion() {
			delete(remaining, e.key)
		} else if strings.HasPrefix(e.key, leasePrefix) {
			remaining[e.key] = true
		}
	}
	if len(remaining) > 0 {
		return fmt.Errorf("%d keys outlived their leases", len(remaining))
	}
	return nil
}

// owners returns the key that owns a lock or an election at each revision. That is the oldest key
// below its name, or "" if there is none.
func (h *history) owners(name string) map[int64]string {
	owners := map[int64]string{}
	var queue []string
	for _, e := range h.log {
		if e.isDeletion() {
			queue = slices.DeleteFunc(queue, func(key string) bool { return key == e.key })
		} else if e.version == 1 && strings.HasPrefix(e.key, name+"/") {
			queue = append(queue, e.key)
		}
		owners[e.modRevision] = ""
		if len(queue) > 0 {
			owners[e.modRevision] = queue[0]
		}
	}
	return owners
}

func (h *history) checkLock() error {
	owners := h.owners(lockName)
	for _, claim := range h.acquisitions {
		if owner := owners[claim.revision]; owner != claim.key {
			return fmt.Errorf("%s got the lock at revision %d, while %q held it",
				claim.key, claim.revision, owner)
		}
	}
	return nil
}

// checkCounter finds lost updates. Only the lock keeps two clients from writing the same count.
func (h *history) checkCounter() error {
	for _, e := range h.log {
		if e.key == counterKey && e.value != strconv.FormatInt(e.version, 10) {
			return fmt.Errorf("the counter is %s after %d increments", e.value, e.version)
		}
	}
	return nil
}

func (h *history) checkElection() error {
	owners := h.owners(electionName)
	hasLed := map[string]bool{}
	for _, owner := range owners {
		hasLed[owner] = true
	}
	isLogged := map[event]bool{}
	for _, e := range h.log {
		isLogged[e] = true
		isProclamation := strings.HasPrefix(e.key, electionName+"/") && e.version > 1
		if isProclamation && owners[e.modRevision] != e.key {
			return fmt.Errorf("%s proclaimed at revision %d without leading", e.key, e.modRevision)
		}
	}
	for number, leaders := range h.observers {
		var previous event
		for _, leader := range leaders {
			if !isLogged[leader] || !hasLed[leader.key] {
				return fmt.Errorf("observer %d saw a leader that never was: %v", number, leader)
			}
			if leader.createRevision < previous.createRevision {
				return fmt.Errorf("observer %d saw a former leader again: %v", number, leader)
			}
			previous = leader
		}
	}
	return nil
}
