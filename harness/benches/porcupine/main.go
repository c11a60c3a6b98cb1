// Checks the history of one register with Porcupine, and prints the verdict.
//
// The file has the columns process, type, f and value, and a row for each event. Porcupine gets what helps it most:
// failed calls and reads without an answer are left out, and states have a hash.
package main

import (
	"encoding/csv"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"github.com/anishathalye/porcupine"
)

// The values of the history are above these two.
const (
	anything = -1
	empty    = 0
)

// A read finds a value and leaves it, and a write finds anything.
type call struct {
	finds, leaves int
	isUnknown     bool
}

var register = porcupine.Model{
	Init: func() any { return empty },
	Hash: func(state any) uint64 { return uint64(state.(int)) },
	Step: func(state, input, _ any) (bool, any) {
		call := input.(call)
		if call.finds == anything || call.finds == state.(int) {
			return true, call.leaves
		}
		return call.isUnknown, state
	},
}

func number(text string) int {
	if text == "" {
		return empty
	}

	value, err := strconv.Atoi(text)
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func parse(f, value string, isUnknown bool) call {
	switch f {
	case "read":
		return call{number(value), number(value), isUnknown}
	case "write":
		return call{anything, number(value), isUnknown}
	default:
		finds, leaves, _ := strings.Cut(strings.Trim(value, "[]"), ",")
		return call{number(finds), number(leaves), isUnknown}
	}
}

func operations(rows [][]string) []porcupine.Operation {
	var all []porcupine.Operation
	starts := map[string]int64{}

	for at, row := range rows {
		process, outcome, f, value := row[0], row[1], row[2], row[3]
		switch {
		case outcome == "invoke":
			starts[process] = int64(at)
		case outcome == "ok":
			all = append(all, porcupine.Operation{Input: parse(f, value, false), Call: starts[process], Return: int64(at)})
		case outcome == "info" && f != "read":
			never := int64(len(rows) + at)
			all = append(all, porcupine.Operation{Input: parse(f, value, true), Call: starts[process], Return: never})
		}
	}
	return all
}

func main() {
	file, err := os.Open(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}

	rows, err := csv.NewReader(file).ReadAll()
	if err != nil {
		log.Fatal(err)
	}

	if !porcupine.CheckOperations(register, operations(rows[1:])) {
		fmt.Println("invalid")
		os.Exit(1)
	}
	fmt.Println("valid")
}
