// Checks the registers of a history for linearizability with Porcupine, which shares no code with our checkers.
//
//	go run . [-timeout 60s] HISTORY.jsonl...
//
// The input is a tidegate-jepsen history, one event per line. Only the "register" workload is checked, with one line of output
// per key. Exits with 0 if all keys are linearizable, 1 if one is not, and otherwise 2 if a check timed out or a history cannot
// be read.
package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"sort"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// event holds the fields of a history line that the check needs.
type event struct {
	Time     int64
	Process  json.RawMessage
	Type     string
	Workload string
	F        string
	Key      string
	Value    json.RawMessage
	Error    string
}

// call is the input of an operation. A missing object has the value nil.
type call struct {
	f        string
	old, new *int64
}

// answer is the output of an operation. known is false if its outcome is unknown.
type answer struct {
	known    bool
	conflict bool
	value    *int64
}

var register = porcupine.Model{
	Init: func() interface{} { return (*int64)(nil) },
	Step: func(state, input, output interface{}) (bool, interface{}) {
		held, asked, got := state.(*int64), input.(call), output.(answer)
		switch {
		case asked.f == "read":
			return same(held, got.value), held
		case asked.f == "write":
			return true, asked.new
		case got.conflict:
			return !same(held, asked.old), held
		case same(held, asked.old):
			return true, asked.new
		default:
			// A mismatched cas is legal only if its outcome is unknown.
			return !got.known, held
		}
	},
	Equal: func(a, b interface{}) bool { return same(a.(*int64), b.(*int64)) },
}

func same(a, b *int64) bool {
	return a == b || a != nil && b != nil && *a == *b
}

func main() {
	timeout := flag.Duration("timeout", time.Minute, "timeout per key")
	flag.Parse()
	if flag.NArg() == 0 {
		flag.Usage()
		os.Exit(2)
	}
	code := 0
	for _, path := range flag.Args() {
		keys, err := read(path)
		if err != nil {
			fmt.Fprintf(os.Stderr, "%s: %v\n", path, err)
			if code == 0 {
				code = 2
			}
			continue
		}
		names := make([]string, 0, len(keys))
		for name := range keys {
			names = append(names, name)
		}
		sort.Strings(names)
		for _, name := range names {
			switch porcupine.CheckOperationsTimeout(register, keys[name], *timeout) {
			case porcupine.Ok:
				fmt.Printf("%s: key %s is linearizable\n", path, name)
			case porcupine.Illegal:
				fmt.Printf("%s: key %s is not linearizable\n", path, name)
				code = 1
			default:
				fmt.Printf("%s: key %s timed out\n", path, name)
				if code == 0 {
					code = 2
				}
			}
		}
	}
	os.Exit(code)
}

// read returns the operations of a history by key.
func read(path string) (map[string][]porcupine.Operation, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	keys := map[string][]porcupine.Operation{}
	open := map[string]event{}
	lines := json.NewDecoder(bytes.NewReader(text))
	for number := 1; ; number++ {
		var now event
		// A killed run leaves a truncated last line.
		if err := lines.Decode(&now); err == io.EOF || err == io.ErrUnexpectedEOF {
			break
		} else if err != nil {
			return nil, fmt.Errorf("event %d: %w", number, err)
		}
		if now.Workload != "register" {
			continue
		}
		process := string(now.Process)
		if now.Type == "invoke" {
			open[process] = now
			continue
		}
		began, ok := open[process]
		if !ok {
			return nil, fmt.Errorf("event %d is a completion without an invocation", number)
		}
		delete(open, process)
		if err := add(keys, began, now); err != nil {
			return nil, fmt.Errorf("event %d: %w", number, err)
		}
	}
	for _, began := range open {
		if err := add(keys, began, event{Type: "info"}); err != nil {
			return nil, err
		}
	}
	return keys, nil
}

// add records an operation, unless it cannot constrain the order.
func add(keys map[string][]porcupine.Operation, began, ended event) error {
	asked, got := call{f: began.F}, answer{known: ended.Type == "ok"}
	var err error
	switch began.F {
	case "read":
		if !got.known {
			return nil
		}
		// Null values are omitted.
		if len(ended.Value) > 0 {
			err = json.Unmarshal(ended.Value, &got.value)
		}
	case "write":
		err = json.Unmarshal(began.Value, &asked.new)
	case "cas":
		both := [2]*int64{}
		err = json.Unmarshal(began.Value, &both)
		asked.old, asked.new = both[0], both[1]
	default:
		err = fmt.Errorf("unknown register operation %q", began.F)
	}
	if err != nil {
		return err
	}
	if ended.Type == "fail" {
		got.conflict = began.F == "cas" && strings.HasPrefix(ended.Error, "CONFLICT")
		if !got.conflict {
			return nil
		}
	}
	until := ended.Time
	if ended.Type == "info" {
		// It may take effect at any later time. Linearizing it last is equivalent to it never happening.
		until = math.MaxInt64
	}
	keys[began.Key] = append(keys[began.Key], porcupine.Operation{Input: asked, Call: began.Time, Output: got, Return: until})
	return nil
}
