package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	requestTimeout = 3 * time.Second
	// For one turn with the lock or as the leader, with the wait for it.
	turnTimeout  = 6 * time.Second
	leaseSeconds = 3
)

// A client does each kind of work on one connection. Faults make requests fail, so a job that gets
// an error just ends. The rounds show that jobs succeed too.
type client struct {
	etcd         *clientv3.Client
	recorder     *recorder
	number       int
	serializable bool
}

func entryOf(kv *mvccpb.KeyValue) entry {
	return entry{string(kv.Value), kv.CreateRevision, kv.ModRevision, kv.Version}
}

func eventOf(kv *mvccpb.KeyValue) event {
	return event{string(kv.Key), entryOf(kv)}
}

func registersOf(kvs []*mvccpb.KeyValue) registers {
	var found registers
	for _, kv := range kvs {
		if register, isRegister := registerOf(string(kv.Key)); isRegister {
			found[register] = entryOf(kv)
		}
	}
	return found
}

func (c *client) get(ctx context.Context) {
	if c.perform(ctx, request{kind: get}).isAnswered {
		c.recorder.succeeded(reading)
	}
}

// write sends a put, and then a transaction that succeeds unless another client came between.
func (c *client) write(ctx context.Context) {
	target := rand.N(registerCount)
	first := c.perform(ctx, request{kind: put, target: target, value: c.recorder.unique()})
	if !first.isAnswered {
		return
	}
	c.recorder.succeeded(putting)
	pause(ctx, rand.N(40*time.Millisecond))
	if c.perform(ctx, request{txn, target, c.recorder.unique(), first.revision}).hasWritten {
		c.recorder.succeeded(swapping)
	}
}

// perform sends a request, and records it with its outcome.
func (c *client) perform(ctx context.Context, r request) operation {
	// The end of the storm cuts no request off.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
	defer cancel()
	op := operation{request: r, began: c.recorder.now()}
	answer, err := c.send(ctx, r)
	op.ended = c.recorder.now()
	op.response = answer
	op.isAnswered = err == nil
	c.recorder.update(func(h *history) { h.operations = append(h.operations, op) })
	return op
}

func (c *client) send(ctx context.Context, r request) (response, error) {
	key := keyOf(r.target)
	switch r.kind {
	case get:
		options := []clientv3.OpOption{clientv3.WithPrefix()}
		if c.serializable {
			options = append(options, clientv3.WithSerializable())
		}
		answer, err := c.etcd.Get(ctx, registerPrefix, options...)
		if err != nil {
			return response{}, err
		}
		return response{revision: answer.Header.Revision, read: registersOf(answer.Kvs)}, nil
	case put:
		answer, err := c.etcd.Put(ctx, key, r.value, clientv3.WithPrevKV())
		if err != nil {
			return response{}, err
		}
		result := response{revision: answer.Header.Revision, hasWritten: true}
		if answer.PrevKv != nil {
			result.read[r.target] = entryOf(answer.PrevKv)
		}
		return result, nil
	default:
		getAll := clientv3.OpGet(registerPrefix, clientv3.WithPrefix())
		deleteNext := clientv3.OpDelete(keyOf(nextRegister(r.target)))
		answer, err := c.etcd.Txn(ctx).
			If(clientv3.Compare(clientv3.ModRevision(key), "=", r.expectedModRevision)).
			Then(getAll, clientv3.OpPut(key, r.value), deleteNext).
			Else(getAll).
			Commit()
		if err != nil {
			return response{}, err
		}
		read := registersOf(answer.Responses[0].GetResponseRange().Kvs)
		return response{answer.Header.Revision, answer.Succeeded, read}, nil
	}
}

// holdLease renews a key's lease for a while, and then lets it expire.
func (c *client) holdLease(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	key := leasePrefix + c.recorder.unique()
	// The lease's time starts at some moment after the request was sent.
	promise := func(sent time.Duration) {
		c.recorder.update(func(h *history) { h.promised[key] = sent + leaseSeconds*time.Second })
	}

	sent := c.recorder.now()
	lease, err := c.etcd.Grant(ctx, leaseSeconds)
	if err != nil {
		return
	}
	promise(sent)
	if _, err := c.etcd.Put(ctx, key, "held", clientv3.WithLease(lease.ID)); err != nil {
		return
	}
	for rand.N(10) > 0 && pause(ctx, 300*time.Millisecond) {
		sent := c.recorder.now()
		if _, err := c.etcd.KeepAliveOnce(ctx, lease.ID); err != nil {
			return
		}
		promise(sent)
		c.recorder.succeeded(renewing)
	}
}

// inSession runs one turn with a new session. If a session were used again, a delayed request of one
// turn could take effect in the next.
func (c *client) inSession(ctx context.Context, turn func(context.Context, *concurrency.Session)) {
	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	session, err := concurrency.NewSession(c.etcd,
		concurrency.WithTTL(leaseSeconds), concurrency.WithContext(ctx))
	if err != nil {
		return
	}
	// If the lease cannot be revoked, it expires.
	defer session.Close()
	turn(ctx, session)
}

// lock increments the counter under the lock.
func (c *client) lock(ctx context.Context) {
	c.inSession(ctx, func(ctx context.Context, session *concurrency.Session) {
		mutex := concurrency.NewMutex(session, lockName)
		if mutex.Lock(ctx) != nil {
			return
		}
		claim := acquisition{mutex.Key(), mutex.Header().Revision}
		c.recorder.update(func(h *history) { h.acquisitions = append(h.acquisitions, claim) })

		counter, err := c.etcd.Get(ctx, counterKey)
		if err != nil {
			return
		}
		count := 0
		if len(counter.Kvs) > 0 {
			// A value that is no number fails the check of the log.
			count, _ = strconv.Atoi(string(counter.Kvs[0].Value))
		}
		// The session may have expired by now, so the write must be fenced.
		increment := clientv3.OpPut(counterKey, strconv.Itoa(count+1))
		answer, err := c.etcd.Txn(ctx).If(mutex.IsOwner()).Then(increment).Commit()
		if err == nil && answer.Succeeded && mutex.Unlock(ctx) == nil {
			c.recorder.succeeded(locking)
		}
		pause(ctx, 100*time.Millisecond)
	})
}

// lead wins the election, proclaims a value, and resigns.
func (c *client) lead(ctx context.Context) {
	c.inSession(ctx, func(ctx context.Context, session *concurrency.Session) {
		election := concurrency.NewElection(session, electionName)
		if election.Campaign(ctx, c.recorder.unique()) != nil {
			return
		}
		if election.Proclaim(ctx, c.recorder.unique()) != nil {
			return
		}
		pause(ctx, 100*time.Millisecond)
		if election.Resign(ctx) == nil {
			c.recorder.succeeded(proclaiming)
		}
	})
}

// observe records the leaders of the election.
func (c *client) observe(ctx context.Context) {
	c.inSession(ctx, func(ctx context.Context, session *concurrency.Session) {
		for answer := range concurrency.NewElection(session, electionName).Observe(ctx) {
			leader := eventOf(answer.Kvs[0])
			c.recorder.update(func(h *history) {
				h.observers[c.number] = append(h.observers[c.number], leader)
			})
			c.recorder.succeeded(observing)
		}
	})
}

func watchAll(ctx context.Context, etcd *clientv3.Client) clientv3.WatchChan {
	return etcd.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(1))
}

// watch records all events with one call. The library must be able to resume it after every fault.
func (c *client) watch(ctx context.Context) error {
	var cause error
	for batch := range watchAll(ctx, c.etcd) {
		cause = batch.Err()
		now := c.recorder.now()
		c.recorder.update(func(h *history) {
			for _, e := range batch.Events {
				seen := eventOf(e.Kv)
				h.watches[c.number] = append(h.watches[c.number], seen)
				if _, isKnown := h.deleted[seen.key]; seen.isDeletion() && !isKnown {
					h.deleted[seen.key] = now
				}
			}
		})
	}
	if ctx.Err() == nil {
		return fmt.Errorf("watch %d ended: %v", c.number, cause)
	}
	return nil
}
