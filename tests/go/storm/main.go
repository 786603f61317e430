// Storm uses a cluster with etcd's Go client until its input closes, and then checks all that it saw.
//
//	storm [-serializable] ENDPOINT...
//
// It prints a line for each round of successful work, so that its caller can pace the faults. The
// exit status is 1 if a guarantee is broken, and 2 if the check could not run.
// tests/serve/test_storm.py runs it.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
)

func main() {
	serializable := flag.Bool("serializable", false, "allow stale reads, which the check must find")
	flag.Parse()
	if flag.NArg() == 0 {
		fmt.Fprintln(os.Stderr, "usage: storm [-serializable] ENDPOINT...")
		os.Exit(2)
	}

	working, stop := context.WithCancel(context.Background())
	go func() {
		// An error ends the input too.
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	seen, err := record(working, flag.Args(), *serializable)
	if err != nil {
		fmt.Fprintln(os.Stderr, "storm:", err)
		os.Exit(2)
	}

	fmt.Println(seen.summary())
	if err := seen.check(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println("all guarantees hold")
}
