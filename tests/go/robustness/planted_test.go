package robustness

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
)

// Each error is planted in a real history, and the check that is meant for it must find it.
func TestPlantedErrorsAreFound(t *testing.T) {
	noFault := fault{name: "None", inject: func(*cluster) {}}
	seen := startCluster(t, laconic(t), noFault).record(traffic.Kubernetes)
	must(t, seen.check())

	response := seen.findUpdate(t)
	events := response.Events
	wrongPrevious := slices.Clone(events)
	wrongPrevious[0].PrevValue = &model.ValueRevision{ModRevision: 1}
	early := *response
	early.IsProgressNotify = true
	early.Revision += 500
	current := seen.findRead(t, func(asked, _ int64) bool { return asked == 0 })
	past := seen.findRead(t, func(asked, latest int64) bool { return 0 < asked && asked < latest })

	for _, planted := range []struct {
		name, foundBy string
		err           error
	}{
		{"lost event", "watch", checkWith(seen, &response.Events, nil)},
		{"repeated event", "watch", checkWith(seen, &response.Events, slices.Repeat(events, 2))},
		{"wrong previous value", "watch", checkWith(seen, &response.Events, wrongPrevious)},
		{"early progress", "watch", checkWith(seen, response, early)},
		{"wrong current read", "linearization", checkWith(seen, &current.ModRevision, 1)},
		{"wrong past read", "serializable", checkWith(seen, &past.ModRevision, 1)},
	} {
		t.Logf("%s: %v", planted.name, planted.err)
		if planted.err == nil || !strings.HasPrefix(planted.err.Error(), planted.foundBy) {
			t.Errorf("the %s check has missed the %s", planted.foundBy, planted.name)
		}
	}
	must(t, seen.check())

	if err := seen.checkAgainst(nil); !errors.Is(err, errSkipped) {
		t.Errorf("without a log etcd skips two checks, but the result is: %v", err)
	}
}

// checkWith checks the history while one of its parts has a wrong value.
func checkWith[T any](seen history, part *T, wrong T) error {
	right := *part
	defer func() { *part = right }()
	*part = wrong
	return seen.check()
}

// findUpdate finds a response that has a previous value, and events before and after it.
func (h history) findUpdate(t *testing.T) *model.WatchResponse {
	isEmpty := func(response model.WatchResponse) bool { return len(response.Events) == 0 }
	for _, client := range h.reports {
		for _, watch := range client.Watch {
			for i := 1; i+1 < len(watch.Responses); i++ {
				response, around := &watch.Responses[i], watch.Responses[i-1:i+2]
				if !slices.ContainsFunc(around, isEmpty) && response.Events[0].PrevValue != nil {
					return response
				}
			}
		}
	}
	t.Fatal("the history has no suitable event")
	return nil
}

// findRead finds a key in the answer to a read whose revisions are suitable.
func (h history) findRead(t *testing.T, suits func(asked, latest int64) bool) *model.KeyValue {
	for _, client := range h.reports {
		for _, operation := range client.KeyValue {
			request, response := unpack(operation)
			hasKeys := response.Range != nil && len(response.Range.KVs) > 0
			if hasKeys && suits(request.Range.Revision, response.Revision) {
				return &response.Range.KVs[0]
			}
		}
	}
	t.Fatal("the history has no suitable read")
	return nil
}
