//go:build !windows

package terminal

import "os"

// EnableEscapes does nothing: only consoles of Windows must be told to obey escape sequences.
func EnableEscapes(*os.File) {}
