// Package intake reads text as people save and send it: in UTF-8, or in UTF-16 with a byte-order mark,
// under one layer of compression, with the line ends of any system. What comes out is UTF-8 whose
// lines end in a line feed.
//
// Promise: a clean text passes unchanged and almost for free; only its first bytes
// are looked at. Memory is bounded whatever the text's length. Nothing is guessed
// that a text could also mean: a mark that is recognized cannot begin a text.
//
// Above: every door and file of text. Below: the decompressors, internal/memory and golang.org/x/text.
// Concurrency: an Opener serves any number of goroutines, a Text belongs to one.
// Read text.go first, then ends.go; unpack.go undoes compression, and window.go charges what zstd takes.
package intake
