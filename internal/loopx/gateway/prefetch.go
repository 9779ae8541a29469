package gateway

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// A LoopX write makes five calls in sequence: receipt, load, receipt, commit and receipt. On request, the service
// attaches the answers of the following calls to those of the first receipt and of the commit, which saves three
// round trips. The hook uses each prefetched answer once, in order, and only within that write.

func (r request) wantsPrefetch() bool { return string(r.arguments["prefetch"]) == "true" }

// prefetchedAnswer is the answer to a call that has not been made yet.
func prefetchedAnswer(method string, answer object) []byte {
	return append(object("{").text("method", method).raw("answer", append(answer, '}')), '}')
}

func (o object) withPrefetchedAnswers(answers ...[]byte) object {
	o = o.raw("prefetched", []byte("["))
	for i, answer := range answers {
		if i > 0 {
			o = append(o, ',')
		}
		o = append(o, answer...)
	}
	return append(o, ']')
}

// answerReceiptWithHead reads the head before the receipt. LoopX's second receipt call exists to notice
// an operation that the loaded head already contains, so it must not be older than the head.
func answerReceiptWithHead(ctx context.Context, store storeReader, arguments canonical.Map) (object, error) {
	head, unloaded := answerLoad(ctx, store, arguments)
	answer, err := answerReceipt(ctx, store, arguments)
	if unloaded != nil || !errors.Is(err, authority.ErrMissing) {
		return answer, err
	}
	return newReply("missing").withPrefetchedAnswers(prefetchedAnswer("load", head), prefetchedAnswer("receipt", newReply("missing"))), nil
}

// withReceipt adds the receipt of an applied commit to the answer. If the receipt cannot be read, the host requests
// it separately.
func withReceipt(ctx context.Context, store storeReader, applied object, arguments canonical.Map) object {
	found, err := answerReceipt(ctx, store, arguments)
	if err != nil {
		return applied
	}
	return applied.withPrefetchedAnswers(prefetchedAnswer("receipt", found))
}
