package terminal

import (
	"os"

	"golang.org/x/sys/windows"
)

// EnableEscapes makes the console behind f obey ANSI escape sequences. Files and pipes
// are left as they are.
func EnableEscapes(f *os.File) {
	var mode uint32
	if console := windows.Handle(f.Fd()); windows.GetConsoleMode(console, &mode) == nil {
		_ = windows.SetConsoleMode(console, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) // A legacy console refuses.
	}
}
