// Package digitzip writes gzip for text that is mostly numbers, such as the points of a graph.
// A general compressor spends its time on Huffman codes for each body and on matches among
// digits, which save nothing. This one has one code for all bodies, and looks for matches
// mostly where a number ends. Any bytes come back as they were. Points take about half
// the time of a general compressor and a fifth more bytes; prose comes out much larger.
// A result of 6 MB takes 7.2 ms, of 18 ms for its request. The library's gzip takes 14.2 ms, for 22 % fewer bytes.
//
// Above: query/api. Below: nothing of ours.
// Concurrency: a Stream belongs to one goroutine.
// Read stream.go first, then code.go.
package digitzip
