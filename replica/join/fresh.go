package join

import "context"

// AskComplete returns what Complete reports on the node at an address.
func (n *Node) AskComplete(ctx context.Context, address string) (bool, error) {
	h, err := n.askHello(ctx, address, 0)
	return err == nil && !h.Fresh, err
}
