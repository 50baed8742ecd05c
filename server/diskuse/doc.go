// Package diskuse divides the bytes of a data folder by purpose, and measures what the plans of moves count.
//
// Above: server. Below: the store, its files and the data models. All functions may be called at any time.
package diskuse
