package redisdb

import "slices"

// The refusals of Remove and Revive.
const (
	ErrNoMessage     Refusal = "the topic has no such message"
	ErrNotDeadLetter Refusal = "the message is no dead letter"
)

// deadFields are the names of the fields that deadLetter appends to a message, in their order.
var deadFields = []string{"dead_topic", "dead_group", "dead_id", "dead_deliveries"}

// Remove deletes one message, as XDEL does.
func (t Topic) Remove(id MessageID) error {
	return t.exec(Write, func(r *request, c *collection) {
		before := c.noteTopic().len()
		if !r.failIf(c.deleteByID(streamID(id), deletion{}) == entryAbsent, string(ErrNoMessage)) {
			c.endDeletion(before)
		}
	})
}

// Revive moves a dead letter back to the end of the topic that gave it up, with its fields in their first order.
// It returns that topic and the new ID. The caller holds the lock throughout, so both effects enter the log together.
func (t Topic) Revive(id MessageID) (topic string, revived MessageID, err error) {
	var letter Message
	err = t.exec(ReadOnly, func(r *request, c *collection) {
		if _, entry := c.findID(c.order, streamID(id)); !r.failIf(entry == 0, string(ErrNoMessage)) {
			letter = c.message(handout{entry: entry})
		}
	})
	if err != nil {
		return "", revived, err
	}
	own := len(letter.Fields) - 2*len(deadFields)
	if own <= 0 || !slices.Equal(fieldNames(letter.Fields[own:]), deadFields) {
		return "", revived, ErrNotDeadLetter
	}
	topic = string(letter.Fields[own+1])
	messages := []Message{{Fields: letter.Fields[:own]}}
	original := t
	original.key = []byte(topic)
	if err := original.Publish(messages); err != nil {
		return topic, revived, err
	}
	// Publish may have trimmed or evicted the letter, which is then gone as well.
	if err := t.Remove(id); err != nil && err != ErrNoMessage && err != ErrNoTopic {
		return topic, revived, err
	}
	return topic, messages[0].ID, nil
}

func fieldNames(fields [][]byte) (names []string) {
	for field := range slices.Chunk(fields, 2) {
		names = append(names, string(field[0]))
	}
	return names
}
