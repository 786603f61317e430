// Service uses etcd's Go client as a server would: it writes, watches and has a lease.
//
//	service CA KEY CERTIFICATE ENDPOINT...
//
// It prints a line for each success and each trouble, which tests/serve/applications.py counts.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	key          = "/go"
	leaseSeconds = 30
	timeout      = 5 * time.Second
	pause        = 100 * time.Millisecond
)

func main() {
	log.SetFlags(log.Lmicroseconds)
	if len(os.Args) < 5 {
		log.Fatal("usage: service CA KEY CERTIFICATE ENDPOINT...")
	}
	client, err := connect(os.Args[1], os.Args[2], os.Args[3], os.Args[4:])
	if err != nil {
		log.Fatal(err)
	}
	s := service{client: client}
	go repeat(s.watch)
	go repeat(s.holdLease)
	repeat(s.write)
}

func connect(caFile, keyFile, certFile string, endpoints []string) (*clientv3.Client, error) {
	own, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	authority, err := os.ReadFile(caFile)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: x509.NewCertPool()}
	if !config.RootCAs.AppendCertsFromPEM(authority) {
		return nil, fmt.Errorf("%s has no certificate", caFile)
	}
	return clientv3.New(clientv3.Config{Endpoints: endpoints, TLS: config, Logger: zap.NewNop()})
}

// repeat runs work for ever, each time with a new deadline for its first call.
func repeat(work func(context.Context) error) {
	for {
		call, cancel := context.WithTimeout(context.Background(), timeout)
		if err := work(call); err != nil {
			log.Println("[errors]", err)
		}
		cancel()
		time.Sleep(pause)
	}
}

type service struct {
	client *clientv3.Client
	// Whether the watch can go on after revision, without a fresh list.
	canResume bool
	revision  int64
}

func (s *service) write(call context.Context) error {
	if _, err := s.client.Put(call, key, ""); err != nil {
		return err
	}
	log.Println("[writes]")
	return nil
}

// watch returns when the library gives the watch up.
func (s *service) watch(call context.Context) error {
	if !s.canResume {
		list, err := s.client.Get(call, key)
		if err != nil {
			return err
		}
		s.canResume, s.revision = true, list.Header.Revision
		log.Println("[fresh lists]")
	}
	stream := clientv3.WithRequireLeader(context.Background())
	var last clientv3.WatchResponse
	for last = range s.client.Watch(stream, key, clientv3.WithRev(s.revision+1)) {
		for _, event := range last.Events {
			s.revision = event.Kv.ModRevision
			log.Println("[events]")
		}
	}
	s.canResume = last.CompactRevision == 0
	log.Println("[closed watches]", last.Err())
	return nil
}

// holdLease returns when the library gives the lease up.
func (s *service) holdLease(call context.Context) error {
	lease, err := s.client.Grant(call, leaseSeconds)
	if err != nil {
		return err
	}
	renewals, err := s.client.KeepAlive(context.Background(), lease.ID)
	if err != nil {
		return err
	}
	for range renewals {
		log.Println("[renewals]")
	}
	log.Println("[lost leases]")
	return nil
}
