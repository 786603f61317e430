package robustness

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
	"go.uber.org/zap"
)

type fault struct {
	name   string
	inject func(*cluster)
	// Whether the members must reach each other through a proxy.
	needsProxy bool
	// How long the proxies delay all bytes, throughout the run.
	delay time.Duration
}

var killLeader = fault{name: "KillLeader", inject: func(c *cluster) { c.crash(2000, c.leader()) }}

// On such links, followers commit before their leader (rule R93).
func onLongLinks(name string, inject func(*cluster)) fault {
	return fault{name + "OnLongLinks", inject, true, 8 * time.Millisecond}
}

var faults = []fault{
	killLeader,
	onLongLinks("KillLeader", killLeader.inject),
	onLongLinks("PauseFollower", func(c *cluster) { c.pause(c.follower()) }),
	{name: "KillFollower", inject: func(c *cluster) { c.crash(3000, c.follower()) }},
	{name: "KillAll", inject: func(c *cluster) { c.crash(100, c.Procs...) }},
	{name: "KillInDefragment", inject: (*cluster).crashInDefragment},
	{name: "PauseLeader", inject: func(c *cluster) { c.pause(c.leader()) }},
	{name: "PauseFollower", inject: func(c *cluster) { c.pause(c.follower()) }},
	{name: "RollingRestart", inject: (*cluster).restartEach},
	{name: "ReplaceMember", inject: fromEtcd(failpoint.MemberReplace)},
	{name: "Blackhole", inject: fromEtcd(failpoint.BlackholePeerNetwork), needsProxy: true},
	{name: "Delay", inject: fromEtcd(failpoint.DelayPeerNetwork), needsProxy: true},
	{name: "Drop", inject: fromEtcd(failpoint.DropPeerNetwork), needsProxy: true},
}

func fromEtcd(point failpoint.Failpoint) func(*cluster) {
	return func(c *cluster) {
		_, err := point.Inject(c.ctx, c.t, c.Cfg.Logger, c.EtcdProcessCluster, c.began, c.ids)
		c.expect(err)
	}
}

// crash kills these members at once, and starts each again.
func (c *cluster) crash(maxDownMs int, members ...e2e.EtcdProcess) {
	var all sync.WaitGroup
	for _, member := range members {
		all.Go(func() {
			c.expect(member.Kill())
			c.expect(member.Wait(c.ctx))
			sleepMs(maxDownMs/2, maxDownMs)
			c.expect(member.Start(c.ctx))
		})
	}
	all.Wait()
}

func (c *cluster) crashInDefragment() {
	member := c.Procs[rand.N(len(c.Procs))]
	go c.call(member, func(ctx context.Context, client *clientv3.Client) {
		// The crash usually fails this call.
		_, _ = client.Defragment(ctx, client.Endpoints()[0])
	})
	sleepMs(5, 40)
	c.crash(10, member)
}

func (c *cluster) pause(member e2e.EtcdProcess) {
	c.expect(member.Pause())
	sleepMs(2000, 3500)
	c.expect(member.Resume())
}

func (c *cluster) restartEach() {
	for _, member := range c.Procs {
		c.expect(member.Restart(c.ctx))
	}
}

func (c *cluster) leader() e2e.EtcdProcess {
	for c.ctx.Err() == nil {
		if place := slices.IndexFunc(c.Procs, c.leads); place >= 0 {
			return c.Procs[place]
		}
		sleepMs(10, 30)
	}
	c.t.Error("no member leads")
	return c.Procs[0]
}

func (c *cluster) follower() e2e.EtcdProcess {
	return c.Procs[(slices.Index(c.Procs, c.leader())+1)%len(c.Procs)]
}

func (c *cluster) leads(member e2e.EtcdProcess) (leads bool) {
	c.call(member, func(ctx context.Context, client *clientv3.Client) {
		status, err := client.Status(ctx, client.Endpoints()[0])
		leads = err == nil && status.Leader == status.Header.MemberId
	})
	return leads
}

// call lends work a client of this member, which records nothing.
func (c *cluster) call(member e2e.EtcdProcess, work func(context.Context, *clientv3.Client)) {
	config := clientv3.Config{Endpoints: member.EndpointsGRPC(), Logger: zap.NewNop()}
	client, err := clientv3.New(config)
	if err != nil {
		c.t.Error(err)
		return
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.ctx, 3*time.Second)
	defer cancel()
	work(ctx, client)
}

func sleepMs(least, most int) {
	time.Sleep(time.Duration(least+rand.N(most-least)) * time.Millisecond)
}
