// Package diskuse divides the bytes of a data folder by purpose.
//
// Above: server. Below: the store and its files. Measure may be called at any time.
package diskuse
