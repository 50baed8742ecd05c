package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/varve-db/varve/query/changes/fleettest"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 3 {
		return errors.New("usage: write KIND SEED FILE")
	}
	seed, err := strconv.ParseUint(args[1], 10, 64)
	if err != nil {
		return fmt.Errorf("read the seed: %w", err)
	}
	fleet, err := fleettest.New(fleettest.Options{Kind: args[0], Seed: seed, End: time.Now(), History: 4 * time.Hour})
	if err != nil {
		return err
	}
	file, err := os.Create(args[2])
	if err != nil {
		return err
	}
	if err := errors.Join(fleet.WriteText(file), file.Close()); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(fleet)
}
