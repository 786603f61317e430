package robustness

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
)

// A history with fewer answers or events proves too little.
const minSize = 100

var errSkipped = errors.New("a check was skipped")

// A history is all that the clients have sent and received.
type history struct {
	reports []report.ClientReport
	// Whether each write of the traffic changes only one key.
	uniqueRevisions bool
}

func unpack(operation porcupine.Operation) (model.EtcdRequest, model.MaybeEtcdResponse) {
	return operation.Input.(model.EtcdRequest), operation.Output.(model.MaybeEtcdResponse)
}

func (h history) size() (answers, events int) {
	for _, client := range h.reports {
		events += client.WatchEventCount()
		for _, operation := range client.KeyValue {
			if _, response := unpack(operation); response.Error == "" {
				answers++
			}
		}
	}
	return answers, events
}

// check succeeds only if each of etcd's checks has run and passed.
func (h history) check() error {
	if answers, events := h.size(); min(answers, events) < minSize {
		return fmt.Errorf("there are only %d answers and %d events", answers, events)
	}
	log, err := deriveLog(h.reports)
	if err != nil {
		return err
	}
	return h.withoutLostWrites(log).checkAgainst(log)
}

func (h history) checkAgainst(log []model.EtcdRequest) error {
	config := validate.Config{ExpectRevisionUnique: h.uniqueRevisions}
	result := validate.ValidateAndReturnVisualize(zap.NewNop(), config, h.reports, log, patience)
	if err := result.Error(); err != nil {
		return err
	}
	// etcd reports no error for a check that it has skipped.
	for _, check := range []validate.Result{
		result.Assumptions, result.Linearization.Result, result.Watch, result.Serializable,
	} {
		if check.Status != validate.Success {
			return errSkipped
		}
	}
	return nil
}

// withoutLostWrites drops the failed writes that made no revision, because each can double the
// search for a linearization. The search only loses choices, so this hides no error.
func (h history) withoutLostWrites(log []model.EtcdRequest) history {
	isLost := func(operation porcupine.Operation) bool {
		request, response := unpack(operation)
		return request.Type == model.Txn && response.Error != "" && !slices.Contains(log, request)
	}
	h.reports = slices.Clone(h.reports)
	for i, client := range h.reports {
		h.reports[i].KeyValue = slices.DeleteFunc(slices.Clone(client.KeyValue), isLost)
	}
	return h
}

// keepIfFailed saves the history in the format that report.LoadClientReports reads.
func (h history) keepIfFailed(t *testing.T) {
	if !t.Failed() {
		return
	}
	folder, err := os.MkdirTemp("", "robustness-")
	must(t, err)
	kept, err := report.NewTestReport(zap.NewNop(), folder, nil, nil)
	must(t, err)
	kept.SetClientReports(h.reports)
	must(t, kept.SaveEtcdData())
	t.Log("the history is in", folder)
}
