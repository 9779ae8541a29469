package board

import (
	"context"
	"net/http"

	"github.com/riverqueue/river"
	"riverqueue.com/riverui"
)

// newQueueHandler returns the handler of River's own web interface.
func (b *Board) newQueueHandler(ctx context.Context) (http.Handler, error) {
	client, err := b.ledger.Client(river.Config{Logger: b.log})
	if err != nil {
		return nil, err
	}
	handler, err := riverui.NewHandler(&riverui.HandlerOpts{Endpoints: riverui.NewEndpoints(client, nil), Logger: b.log, Prefix: "/river"})
	if err != nil {
		return nil, err
	}
	return handler, handler.Start(ctx)
}
