package robustness

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// changes has the events of one revision, by their keys.
type changes map[string]model.Event

// evidence is what the clients know about the log. The keys of its maps are revisions.
type evidence struct {
	lastRevision int64
	watched      map[int64]changes
	writes       map[int64]model.EtcdRequest
	// A revocation has made the revision in its answer only if its lease had keys.
	revocations map[int64][]model.EtcdRequest
	grants      []model.EtcdRequest
	// A failed request may still have taken effect.
	failedWrites, failedCompactions []model.EtcdRequest
	// The revisions of the reads and compactions that were refused.
	refused []int64
}

// deriveLog finds the request behind each revision. etcd's checks of watches and past reads need
// that list, and etcd reads it from its own files. An acknowledged write names its revision. Only
// a gap is filled from the watches, and only with a request that a client has sent.
func deriveLog(reports []report.ClientReport) ([]model.EtcdRequest, error) {
	known := evidence{
		watched:     map[int64]changes{},
		writes:      map[int64]model.EtcdRequest{},
		revocations: map[int64][]model.EtcdRequest{},
	}
	var operations []porcupine.Operation
	for _, client := range reports {
		operations = append(operations, client.KeyValue...)
		for _, watch := range client.Watch {
			known.addWatch(watch)
		}
	}
	// If several failed writes fit a gap, the earliest is the one that was surely sent in time.
	slices.SortFunc(operations, func(a, b porcupine.Operation) int {
		return cmp.Compare(a.Call, b.Call)
	})
	for _, operation := range operations {
		if err := known.addCall(unpack(operation)); err != nil {
			return nil, err
		}
	}

	state := model.DeterministicModel(model.ModelKeys(operations)).Init().(model.EtcdState)
	for _, grant := range known.grants {
		state, _ = state.Step(grant)
	}
	var writes []model.EtcdRequest
	for revision := state.Revision + 1; revision <= known.lastRevision; revision++ {
		request, err := known.takeWriteAfter(state)
		if err != nil {
			return nil, err
		}
		state, _ = state.Step(request)
		if state.Revision != revision {
			return nil, fmt.Errorf("the write of revision %d does nothing in the model", revision)
		}
		writes = append(writes, request)
	}
	// The model tries both outcomes of a failed compaction only if the log has it. Each doubles the
	// search, so the log has only those that may be needed. That hides no error.
	compactions := slices.DeleteFunc(known.failedCompactions, known.explainsNoRefusal)
	return slices.Concat(known.grants, writes, compactions), nil
}

func (e *evidence) explainsNoRefusal(compaction model.EtcdRequest) bool {
	return len(e.refused) == 0 || compaction.Compact.Revision < slices.Min(e.refused)
}

func (e *evidence) addWatch(watch model.WatchOperation) {
	for _, response := range watch.Responses {
		for _, event := range response.Events {
			if e.watched[event.Revision] == nil {
				e.watched[event.Revision] = changes{}
			}
			e.watched[event.Revision][event.Key] = event.Event
			e.lastRevision = max(e.lastRevision, event.Revision)
		}
	}
}

func (e *evidence) addCall(request model.EtcdRequest, response model.MaybeEtcdResponse) error {
	revision, failed := response.Revision, response.Error != ""
	e.lastRevision = max(e.lastRevision, revision)
	switch {
	case response.ClientError != "" && request.Type == model.Range:
		e.refused = append(e.refused, request.Range.Revision)
	case response.ClientError != "" && request.Type == model.Compact:
		e.refused = append(e.refused, request.Compact.Revision)
	case request.IsRead():
	case failed && request.Type == model.Compact:
		e.failedCompactions = append(e.failedCompactions, request)
	case failed:
		e.failedWrites = append(e.failedWrites, request)
	case request.Type == model.LeaseGrant:
		e.grants = append(e.grants, request)
	case request.Type == model.LeaseRevoke:
		e.revocations[revision] = append(e.revocations[revision], request)
	case request.Type == model.Txn && changedKeys(request.Txn, response.Txn):
		if _, taken := e.writes[revision]; taken {
			return fmt.Errorf("two writes were given revision %d", revision)
		}
		e.writes[revision] = request
	}
	return nil
}

// takeWriteAfter finds the request that made the next revision. It uses a failed write only once.
func (e *evidence) takeWriteAfter(state model.EtcdState) (model.EtcdRequest, error) {
	revision := state.Revision + 1
	if request, acknowledged := e.writes[revision]; acknowledged {
		return request, nil
	}
	events := e.watched[revision]
	fits := func(request model.EtcdRequest) bool {
		next, _ := state.Step(request)
		return next.Revision == revision && maps.Equal(changesBetween(state, next), events)
	}
	if i := slices.IndexFunc(e.revocations[revision], fits); i >= 0 {
		return e.revocations[revision][i], nil
	}
	if i := slices.IndexFunc(e.failedWrites, fits); i >= 0 {
		request := e.failedWrites[i]
		e.failedWrites = slices.Delete(e.failedWrites, i, i+1)
		return request, nil
	}
	return model.EtcdRequest{}, fmt.Errorf("no request explains revision %d: %v", revision, events)
}

func changedKeys(request *model.TxnRequest, response *model.TxnResponse) bool {
	branch := request.OperationsOnSuccess
	if response.Failure {
		branch = request.OperationsOnFailure
	}
	for i, operation := range branch {
		if operation.Type == model.PutOperation || response.Results[i].Deleted > 0 {
			return true
		}
	}
	return false
}

func changesBetween(before, after model.EtcdState) changes {
	events := changes{}
	for i, key := range after.Keys {
		value := after.KeyValues[i]
		if value == nil && before.KeyValues[i] != nil {
			events[key] = model.Event{Type: model.DeleteOperation, Key: key}
		} else if value != nil && value.ModRevision == after.Revision {
			events[key] = model.Event{Type: model.PutOperation, Key: key, Value: value.Value}
		}
	}
	return events
}
