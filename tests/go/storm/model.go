package main

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/anishathalye/porcupine"
)

// The registers are the keys that clients read and write directly. They are few, so that requests
// conflict often.
const registerCount = 3

// An entry is a key's value with its metadata. A missing key has the zero entry.
type entry struct {
	value          string
	createRevision int64
	modRevision    int64
	version        int64
}

type registers [registerCount]entry

type kind int

const (
	// Reads all registers.
	get kind = iota
	// Writes the target, and returns its previous entry.
	put
	// Reads all registers. If the target has the expected revision, it also writes the target and
	// deletes the next register.
	txn
)

type request struct {
	kind   kind
	target int
	// No two requests have the same value, so the log shows which ones took effect.
	value               string
	expectedModRevision int64
}

type response struct {
	revision   int64
	hasWritten bool
	// What the request read, before its own writes. A put reads only its target.
	read registers
}

type operation struct {
	request
	response
	isAnswered bool
	began      time.Duration
	ended      time.Duration
}

// A state is the model of the store.
type state struct {
	// The highest revision that was seen. Other keys raise it too, so it can skip numbers.
	revision  int64
	registers registers
}

func nextRegister(register int) int {
	return (register + 1) % registerCount
}

// step applies an operation, and reports whether the store could have answered as it did.
func (s state) step(op operation) (state, bool) {
	old := s.registers[op.target]
	isExpected := old.modRevision == op.expectedModRevision
	writes := op.kind == put || (op.kind == txn && isExpected)
	if op.hasWritten != writes {
		return s, false
	}
	if op.isAnswered && op.read != s.readBy(op.request) {
		return s, false
	}

	earliest := s.revision
	if writes {
		earliest++
	}
	if op.revision < earliest {
		return s, false
	}
	s.revision = op.revision
	if !writes {
		return s, true
	}

	written := entry{op.value, old.createRevision, op.revision, old.version + 1}
	if old.version == 0 {
		written.createRevision = op.revision
	}
	s.registers[op.target] = written
	if op.kind == txn {
		s.registers[nextRegister(op.target)] = entry{}
	}
	return s, true
}

func (s state) readBy(r request) registers {
	if r.kind != put {
		return s.registers
	}
	var read registers
	read[r.target] = s.registers[r.target]
	return read
}

var model = porcupine.Model{
	Init: func() any { return state{revision: 1} },
	Step: func(before, op, _ any) (bool, any) {
		after, isPossible := before.(state).step(op.(operation))
		return isPossible, after
	},
}

// checkRegisters checks that the operations are linearizable, and that the log has their writes.
func checkRegisters(operations []operation, log []event) error {
	logged, err := revisionsOfValues(log)
	if err != nil {
		return err
	}
	var effective []porcupine.Operation
	for _, op := range operations {
		revision, isLogged := logged[op.value]
		delete(logged, op.value)
		if !op.isAnswered {
			// Each open operation could double the search, so those without an effect are dropped.
			if !isLogged {
				continue
			}
			op.response = response{revision: revision, hasWritten: true}
			op.ended = math.MaxInt64
		}
		if op.hasWritten != isLogged || (isLogged && op.revision != revision) {
			return fmt.Errorf("the log contradicts the answer to %+v", op)
		}
		effective = append(effective,
			porcupine.Operation{Input: op, Call: int64(op.began), Return: int64(op.ended)})
	}
	if len(logged) > 0 {
		return fmt.Errorf("the log has values that no client wrote: %v", logged)
	}
	if !porcupine.CheckOperations(model, effective) {
		return errors.New("the history is not linearizable")
	}
	return nil
}

// revisionsOfValues returns the revision at which each value was written to a register.
func revisionsOfValues(log []event) (map[string]int64, error) {
	revisions := map[string]int64{}
	for _, e := range log {
		if _, isRegister := registerOf(e.key); !isRegister || e.isDeletion() {
			continue
		}
		if _, isRepeated := revisions[e.value]; isRepeated {
			return nil, fmt.Errorf("the value %s was written twice", e.value)
		}
		revisions[e.value] = e.modRevision
	}
	return revisions, nil
}

func keyOf(register int) string {
	return fmt.Sprint(registerPrefix, register)
}

func registerOf(key string) (int, bool) {
	for register := range registerCount {
		if key == keyOf(register) {
			return register, true
		}
	}
	return 0, false
}
