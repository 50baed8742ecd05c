package call

import (
	"errors"
	"fmt"
	"testing"
)

func TestUnservedNeedsNoText(t *testing.T) {
	_, frame := new(Server).lastFrame(AnyNode, fmt.Errorf("passed on: %w", Unserved(ErrUnavailable, "it", "health")))
	got, ok := errors.AsType[*Error](new(Stream).refusal(frame))
	if !ok || !errors.Is(got, ErrUnavailable) {
		t.Fatalf("the frame is %s", frame)
	}
	got.Text = "other words"
	if !IsUnserved(got) {
		t.Errorf("the frame %s lacks the reason", frame)
	}
	if IsUnserved(ErrUnavailable) || IsUnserved(nil) {
		t.Error("another error counts as unserved")
	}
}
