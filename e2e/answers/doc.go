// Package answers compares the commands of model/memory with a real redis-server 7.0:
// replies, keyspace notifications and the command table. Its tests need the build
// tag e2e. VARVE_COMMANDS sets the number of random commands for each protocol.
package answers
