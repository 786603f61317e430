package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

// How long to wait for something that must happen after the faults. Only a failing run waits that
// long.
const patience = 90 * time.Second

// record runs the clients until `working` ends. By then the cluster must be healthy again.
func record(working context.Context, endpoints []string, serializable bool) (*history, error) {
	// One client moves between all members. The others stay with one, even while it is cut off.
	choices := [][]string{endpoints}
	for _, endpoint := range endpoints {
		choices = append(choices, []string{endpoint})
	}
	shared := newRecorder(len(choices))
	var clients []*client
	for number, choice := range choices {
		connection, err := connect(choice)
		if err != nil {
			return nil, err
		}
		defer connection.Close()
		clients = append(clients, &client{connection, shared, number, serializable})
	}

	watching, stopWatching := context.WithCancel(context.Background())
	defer stopWatching()
	var workers, watchers sync.WaitGroup
	watchErrors := make([]error, len(clients))
	for _, c := range clients {
		watchers.Go(func() { watchErrors[c.number] = c.watch(watching) })
		jobs := []func(context.Context){c.get, c.write, c.holdLease, c.lock, c.lead, c.observe}
		for _, job := range jobs {
			workers.Go(func() { repeat(working, job) })
		}
	}
	workers.Wait()

	log, err := settle(clients[0].etcd)
	if err != nil {
		return nil, err
	}
	// A watch that stays behind is a violation, which the check reports.
	_ = until(func(context.Context) bool { return haveCaughtUp(shared, len(log)) })
	stopWatching()
	watchers.Wait()
	shared.history.log = log
	// A request that timed out can still take effect after the end of the log.
	isLate := func(e event) bool { return e.modRevision > log[len(log)-1].modRevision }
	for number, watch := range shared.history.watches {
		shared.history.watches[number] = slices.DeleteFunc(watch, isLate)
	}
	return &shared.history, errors.Join(watchErrors...)
}

func connect(endpoints []string) (*clientv3.Client, error) {
	// By default gRPC waits up to two minutes before it dials a restarted member again.
	soon := backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, MaxDelay: time.Second}
	redial := grpc.ConnectParams{Backoff: soon, MinConnectTimeout: patience}
	return clientv3.New(clientv3.Config{
		Endpoints:   endpoints,
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(redial)},
		Logger:      zap.NewNop(),
	})
}

// settle waits until all leases have expired, and returns all events.
func settle(etcd *clientv3.Client) ([]event, error) {
	// The last put marks the end of the log.
	var last int64
	err := until(func(ctx context.Context) bool {
		leases, err := etcd.Leases(ctx)
		if err != nil || len(leases.Leases) > 0 {
			return false
		}
		written, err := etcd.Put(ctx, "end", "")
		if err != nil {
			return false
		}
		last = written.Header.Revision
		return true
	})
	if err != nil {
		return nil, fmt.Errorf("waiting for all leases to expire: %w", err)
	}

	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var log []event
	for batch := range watchAll(ctx, etcd) {
		for _, e := range batch.Events {
			log = append(log, eventOf(e.Kv))
			if e.Kv.ModRevision == last {
				return log, nil
			}
		}
	}
	return nil, fmt.Errorf("the log ends before revision %d", last)
}

func haveCaughtUp(r *recorder, events int) bool {
	result := true
	r.update(func(h *history) {
		for _, watch := range h.watches {
			if len(watch) < events {
				result = false
			}
		}
	})
	return result
}

// until polls a condition.
func until(condition func(context.Context) bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for !condition(ctx) {
		if !pause(ctx, 100*time.Millisecond) {
			return ctx.Err()
		}
	}
	return nil
}

// repeat runs a job again and again. The pauses keep the history short, and leave the members time.
func repeat(ctx context.Context, job func(context.Context)) {
	for pause(ctx, 40*time.Millisecond) {
		job(ctx)
	}
}

// pause waits, and reports whether the context has lasted.
func pause(ctx context.Context, duration time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(duration):
		return true
	}
}
