package robustness

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
)

// Only a failing scenario or check takes this long.
const patience = 90 * time.Second

// A cluster is three members, and the fault that they will suffer.
type cluster struct {
	*e2e.EtcdProcessCluster
	fault fault
	t     *testing.T
	ctx   context.Context
	began time.Time
	ids   identity.Provider
}

func startCluster(t *testing.T, program string, fault fault) *cluster {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)

	e2e.BinPath.Etcd = program
	config := e2e.NewConfig(
		e2e.WithSnapshotCount(50),
		e2e.WithWatchProcessNotifyInterval(100*time.Millisecond),
	)
	config.Logger = zaptest.NewLogger(t, zaptest.Level(zap.ErrorLevel))
	if fault.needsProxy {
		// The framework offers its proxy only with TLS.
		config.PeerProxy, config.IsPeerTLS, config.IsPeerAutoTLS = true, true, true
	}
	members, err := e2e.NewEtcdProcessCluster(ctx, t, e2e.WithConfig(config))
	must(t, err)
	if fault.delay > 0 {
		for _, member := range members.Procs {
			member.PeerProxy().DelayTx(fault.delay, fault.delay/4)
		}
	}
	return &cluster{members, fault, t, ctx, time.Now(), identity.NewIDProvider()}
}

// record sends traffic before, during and after the fault. Then it stops the members.
func (c *cluster) record(load traffic.Traffic) history {
	defer c.stop()
	writers, watchers := client.NewSet(c.ids, c.began), client.NewSet(c.ids, c.began)
	defer writers.Close()
	defer watchers.Close()

	injected, lastRevision := make(chan report.FailpointInjection, 1), make(chan int64, 1)
	var background sync.WaitGroup
	background.Go(func() {
		defer close(injected)
		injected <- c.injectFault()
	})
	background.Go(func() {
		c.expect(client.CollectClusterWatchEvents(c.ctx, client.CollectClusterWatchEventsParam{
			Lg:              c.Cfg.Logger,
			Endpoints:       c.EndpointsGRPC(),
			MaxRevisionChan: lastRevision,
			ClientSet:       watchers,
		}))
	})

	// In place of a minimal rate, which depends on the machine, check asks for enough answers.
	rate := traffic.KeyValueMedium
	rate.MinimalQPS, rate.BurstableQPS = 0, 200
	profile := traffic.Profile{
		KeyValue:   &rate,
		Watch:      &traffic.WatchDefault,
		Compaction: &traffic.CompactionDefault,
	}
	written := traffic.SimulateTraffic(c.ctx, c.t, c.Cfg.Logger, c.EtcdProcessCluster,
		profile, watchedTraffic{load}, injected, writers)
	lastRevision <- report.OperationsMaxRevision(written)
	background.Wait()
	c.expect(client.CheckEndOfTestHashKV(c.ctx, c.EtcdProcessCluster))

	seen := history{slices.Concat(written, watchers.Reports()), load.ExpectUniqueRevision()}
	answers, events := seen.size()
	c.t.Logf("%d answers, %d events", answers, events)
	c.t.Cleanup(func() { seen.keepIfFailed(c.t) })
	return seen
}

func (c *cluster) injectFault() report.FailpointInjection {
	sleepMs(1000, 1500)
	start := time.Since(c.began)
	c.fault.inject(c)
	end := time.Since(c.began)
	sleepMs(2500, 3000)
	return report.FailpointInjection{Start: start, End: end, Name: c.fault.name}
}

func (c *cluster) stop() {
	for _, member := range c.Procs {
		c.expect(member.Kill())
		c.expect(member.Stop())
	}
}

// expect fails the test if there is an error. Unlike must, it works in any goroutine.
func (c *cluster) expect(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Error(err)
	}
}

// watchedTraffic compacts only revisions that a watcher has seen. Otherwise deriveLog could not
// tell which failed write has made a revision. Compactions still overtake the other watchers.
type watchedTraffic struct{ traffic.Traffic }

func (watchedTraffic) RunCompactLoop(
	ctx context.Context, compactor *client.RecordingClient, loop traffic.RunCompactLoopParam,
) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	const withPrefix, withProgress, withPrevious = true, false, false
	responses := compactor.Watch(ctx, "", 1, withPrefix, withProgress, withPrevious)
	ticks := time.Tick(loop.Period)
	var compacted, seen int64
	for {
		select {
		case <-loop.Finish:
			return
		case response, open := <-responses:
			if !open {
				return
			}
			for _, event := range response.Events {
				seen = event.Kv.ModRevision
			}
		case <-ticks:
			if seen > compacted {
				// Half of the history stays, for the reads of past revisions.
				compacted += (seen - compacted + 1) / 2
				call, end := context.WithTimeout(ctx, traffic.RequestTimeout)
				// The client records the outcome.
				_, _ = compactor.Compact(call, compacted)
				end()
			}
		}
	}
}
