// Package robustness runs the traffic, the model and the checks of etcd's robustness tests on
// Laconic. The script "run" starts it.
package robustness

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap"
)

var traffics = map[string]traffic.Traffic{
	"Kubernetes":     traffic.Kubernetes,
	"CreateDelete":   traffic.KubernetesCreateDelete,
	"Put":            traffic.EtcdPut,
	"PutDeleteLease": traffic.EtcdPutDeleteLease,
}

func TestLaconic(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(traffics)) {
		for _, fault := range faults {
			t.Run(name+"/"+fault.name, func(t *testing.T) {
				seen := startCluster(t, laconic(t), fault).record(traffics[name])
				must(t, seen.check())
			})
		}
	}
}

// etcd is the control: it passes the checks, and its real log shows that ours is derived rightly.
func TestDerivedLogHasTheEventsOfEtcdsLog(t *testing.T) {
	members := startCluster(t, os.Getenv("ETCD"), killLeader)
	seen := members.record(traffic.EtcdPutDeleteLease)
	must(t, seen.check())

	derived, err := deriveLog(seen.reports)
	must(t, err)
	persisted, err := report.PersistedRequestsCluster(zap.NewNop(), members.EtcdProcessCluster)
	must(t, err)
	if !reflect.DeepEqual(model.NewReplay(derived).Events, model.NewReplay(persisted).Events) {
		t.Error("the two logs have different events")
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// laconic writes a script that etcd's framework can start in place of etcd.
func laconic(t *testing.T) string {
	const script = "#!/bin/sh\nETCD_ALLOW_PLAINTEXT=true exec %q serve \"$@\"\n"
	path := filepath.Join(t.TempDir(), "serve")
	must(t, os.WriteFile(path, fmt.Appendf(nil, script, os.Getenv("LACONIC")), 0o700))
	return path
}
