package log

import pb "go.etcd.io/raft/v3/raftpb"

// HoldLonger has a leader hold appends although the steps of a simulation take 10 ms.
func HoldLonger(o *Options) { o.hold = holdTimes{10 * holdMax, 10 * holdMax, 20 * lateAfter} }

// AsksForVotes reports whether a frame begins an election.
func AsksForVotes(frame []byte) bool {
	if frame[0] != frameMessage {
		return false
	}
	m, err := decodeMessage(frame[0], frame[frameHeadBytes:])
	return err == nil && m.GetType() == pb.MsgPreVote
}

// HeartbeatResponse returns the frame of one.
func HeartbeatResponse(group uint16, from, to, term uint64) ([]byte, error) {
	return encodeMessage(group, &pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: &from, To: &to, Term: &term})
}
