// Checks register histories with Porcupine, as an independent reference for the suite's own search.
// Reads one JSON history per line, and prints one line for each: true, false or unknown.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

type step struct {
	Began int64 `json:"began"`
	// Absent if the outcome is unknown: the operation may take effect at any later time, or never.
	Ended  *int64 `json:"ended"`
	Action string `json:"action"`
	// The value that the operation expects or saw; empty if the register is missing.
	From string `json:"from"`
	To   string `json:"to"`
}

// A time after the end of every history.
const never = int64(1) << 60

var register = porcupine.NondeterministicModel{
	Init: func() []interface{} { return []interface{}{""} },
	Step: func(state, input, _ interface{}) []interface{} {
		held, s := state.(string), input.(step)
		fits := map[string]bool{
			"create": held == "",
			"write":  held != "",
			"delete": held != "",
			"cas":    held == s.From,
			"read":   held == s.From,
		}[s.Action]
		after := s.To
		if s.Action == "read" {
			after = held
		}
		switch {
		case s.Ended == nil && fits:
			return []interface{}{held, after}
		case s.Ended == nil:
			return []interface{}{held}
		case fits:
			return []interface{}{after}
		}
		return nil
	},
	Equal: func(left, right interface{}) bool { return left == right },
}

func main() {
	model := register.ToModel()
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 64<<20)
	for lines.Scan() {
		var steps []step
		if err := json.Unmarshal(lines.Bytes(), &steps); err != nil {
			fmt.Fprintln(os.Stderr, "read a history:", err)
			os.Exit(1)
		}
		var operations []porcupine.Operation
		for client, s := range steps {
			ended := never
			if s.Ended != nil {
				ended = *s.Ended
			}
			operations = append(operations, porcupine.Operation{
				ClientId: client, Input: s, Call: s.Began, Output: nil, Return: ended,
			})
		}
		switch porcupine.CheckOperationsTimeout(model, operations, 10*time.Second) {
		case porcupine.Ok:
			fmt.Println("true")
		case porcupine.Illegal:
			fmt.Println("false")
		default:
			fmt.Println("unknown")
		}
	}
}
