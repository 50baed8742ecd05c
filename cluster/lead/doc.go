// Package lead says who leads a log, and waits for that node.
//
// Above: every door that sends requests to the leader, and every job that runs only there.
// Below: nothing. cluster/log reports changes, and server/member puts them into a Source.
//
// A door calls Do for a request. The door keeps its transport, its wait, and its rule for what
// may be sent twice. A job runs under While, and periodic work under Every. A single node passes
// Alone, and so does work that every node does.
//
// A View is a hint: the leader may have changed a moment ago. Fences and barriers are the proof.
//
// A view ends in two steps. It changes as soon as this node knows better: then nothing new is
// sent by it. Its leader is lost a little later: then nobody waits for its responses any more.
// So a leader that hands over can finish its requests, and a frozen one holds nobody up.
//
// Concurrency: everything may be called from several goroutines.
//
// Read lead.go first, then source.go.
package lead
