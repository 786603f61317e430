package main

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func created(key, value string, revision int64) event {
	return event{key, entry{value, revision, revision, 1}}
}

func deletion(key string, revision int64) event {
	return event{key, entry{modRevision: revision}}
}

// good returns a correct history with each kind of work. The comments number its events.
func good() *history {
	first := created(keyOf(0), "a", 2)
	second := event{keyOf(0), entry{"b", 2, 3, 2}}
	log := []event{
		first,                                 // 0
		second,                                // 1
		created("lease/1", "held", 4),         // 2
		deletion("lease/1", 5),                // 3
		created("lock/1", "", 6),              // 4
		created("lock/2", "", 7),              // 5
		created(counterKey, "1", 8),           // 6
		deletion("lock/1", 9),                 // 7
		created("election/1", "x", 10),        // 8
		created("election/2", "y", 11),        // 9
		deletion("election/1", 12),            // 10
		{"election/2", entry{"z", 11, 13, 2}}, // 11
		created("election/3", "w", 14),        // 12
	}
	return &history{
		log: log,
		operations: []operation{
			{request{put, 0, "a", 0}, response{2, true, registers{}}, true, 0, 1},
			{request{txn, 0, "b", 2}, response{}, false, 2, 3},
			{request{put, 1, "lost", 0}, response{}, false, 2, 3},
			{request{kind: get}, response{2, false, registers{first.entry}}, true, 4, 5},
			{request{kind: get}, response{3, false, registers{second.entry}}, true, 6, 7},
			{request{txn, 0, "c", 2}, response{3, false, registers{second.entry}}, true, 8, 9},
		},
		watches:      [][]event{slices.Clone(log)},
		promised:     map[string]time.Duration{"lease/1": 3},
		deleted:      map[string]time.Duration{"lease/1": 3},
		acquisitions: []acquisition{{"lock/1", 6}, {"lock/2", 9}},
		observers:    [][]event{{log[8], log[9], log[11]}},
	}
}

func TestCorrectHistoryPasses(t *testing.T) {
	if err := good().check(); err != nil {
		t.Fatal(err)
	}
}

func TestEachFaultIsFound(t *testing.T) {
	cases := []struct {
		fault     string
		plant     func(*history)
		complaint string
	}{
		{"a stale read", func(h *history) {
			h.operations[3].began = 10
			h.operations[3].ended = 11
		}, "not linearizable"},
		{"a wrong value", func(h *history) { h.operations[4].read[0].value = "a" },
			"not linearizable"},
		{"a revision that falls", func(h *history) { h.operations[4].revision = 4 },
			"not linearizable"},
		{"a write despite its comparison",
			func(h *history) { h.operations[1].expectedModRevision = 1 }, "not linearizable"},
		{"no write despite its comparison",
			func(h *history) { h.operations[5].expectedModRevision = 3 }, "not linearizable"},
		{"a lost write", func(h *history) { h.log = h.log[1:] }, "contradicts"},
		{"a repeated write", func(h *history) { h.log[1].value = "a" }, "written twice"},
		{"an invented write", func(h *history) { h.log[1].value = "?" }, "no client wrote"},
		{"a missing revision", func(h *history) { h.log = slices.Delete(h.log, 6, 7) }, "gap"},
		{"a missed event", func(h *history) { h.watches[0] = h.log[1:] }, "watch 0"},
		{"a repeated event", func(h *history) { h.watches[0] = append(h.watches[0], h.log[12]) },
			"watch 0"},
		{"an early expiry", func(h *history) { h.deleted["lease/1"] = 2 }, "early"},
		{"a key without its lease", func(h *history) { h.log[3].key = "other" }, "outlived"},
		{"two holders", func(h *history) { h.acquisitions[1].revision = 8 }, "got the lock"},
		{"a lost increment", func(h *history) { h.log[6].version = 2 }, "the counter"},
		{"two leaders", func(h *history) { h.log[10].key = "other" }, "without leading"},
		{"a candidate as the leader", func(h *history) { h.observers[0][2] = h.log[12] },
			"never was"},
		{"a former leader", func(h *history) { h.observers[0][2] = h.log[8] }, "former leader"},
	}
	for _, each := range cases {
		t.Run(each.fault, func(t *testing.T) {
			h := good()
			each.plant(h)
			if err := h.check(); err == nil || !strings.Contains(err.Error(), each.complaint) {
				t.Fatalf("want %q, got %v", each.complaint, err)
			}
		})
	}
}
