package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// startFloor builds barescrape in dir, and starts it. Its number is the path that it asks for.
func (l scrapeLoad) startFloor(ctx context.Context, dir string, number int, addresses []string) (pid int, stop func(), err error) {
	binary := filepath.Join(dir, "barescrape")
	build := exec.CommandContext(ctx, "go", "build", "-o", binary, "./barescrape")
	if _, err := os.Stat("barescrape"); err != nil {
		build.Dir = filepath.Join("bench", "peers") // from the repository's root
	}
	if output, err := build.CombinedOutput(); err != nil {
		return 0, nil, fmt.Errorf("build barescrape: %w\n%s", err, output)
	}
	floor := exec.CommandContext(ctx, binary, l.every.String())
	floor.Stderr = os.Stderr
	for _, address := range addresses {
		floor.Args = append(floor.Args, fmt.Sprintf("http://%s/%d", address, number))
	}
	if err := floor.Start(); err != nil {
		return 0, nil, err
	}
	return floor.Process.Pid, func() {
		_ = floor.Process.Kill() // If it has ended, it has printed why.
		_ = floor.Wait()
	}, nil
}
