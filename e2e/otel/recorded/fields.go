package recorded

import (
	"iter"

	"google.golang.org/protobuf/encoding/protowire"
)

// fields yields the values at a path of field numbers in a protobuf message. They are parts of
// the message, so a caller can change them in place. A malformed field ends its message.
func fields(message []byte, path ...protowire.Number) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) { descend(message, path, yield) }
}

func descend(message []byte, path []protowire.Number, yield func([]byte) bool) bool {
	if len(path) == 0 {
		return yield(message)
	}
	for len(message) > 0 {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			break
		}
		value := message[protowire.SizeTag(number):size]
		message = message[size:]
		if number != path[0] {
			continue
		}
		if kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}
		if !descend(value, path[1:], yield) {
			return false
		}
	}
	return true
}

// field returns the first of fields, or nil.
func field(message []byte, path ...protowire.Number) []byte {
	for value := range fields(message, path...) {
		return value
	}
	return nil
}
