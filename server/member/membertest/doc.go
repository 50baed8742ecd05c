// Package membertest lets a test form a shard without the plan of a grow.
//
// Above: tests of whole nodes. Below: server/member.
// Concurrency: Form may be called together.
package membertest
