package driver

import "context"

// ReservationReader is a server that knows the operations whose loss was accepted.
type ReservationReader interface {
	HasReserved(ctx context.Context, operations []string) (bool, error)
}
