// Command print writes THIRD_PARTY_NOTICES to standard output. Its arguments are the build tags. It runs in contrib/release.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/varve-db/varve/contrib/release/notices"
)

func main() {
	text, err := notices.Collect(context.Background(), "../..", strings.Join(os.Args[1:], ","), nil)
	if err == nil {
		_, err = os.Stdout.Write(text)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "notices:", err)
		os.Exit(1)
	}
}
