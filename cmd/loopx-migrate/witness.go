package main

import (
	"context"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/rehearsal"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store"
	"github.com/loopx-project/loopx-migrate/view"
)

// independentReaders returns the readers of --witness, which share no code with the store drivers or the
// import.
func (e *env) independentReaders() rehearsal.Readers {
	return rehearsal.Readers{Stores: e.stores, History: store.Opener{}.Witness}
}

// compareWithIndependentReaders compares two stores with the independent readers. It also checks that the readers detect
// differences planted in copies of both stores.
func (e *env) compareWithIndependentReaders(ctx context.Context, left, right side.Ref) (*answer.Answer, error) {
	said, err := e.independentReaders().Compare(ctx, left, right)
	if err != nil {
		return nil, err
	}
	a := &answer.Answer{Status: answer.Done, Sentence: "Independent readers found no difference between the two stores. Nothing was changed or recorded."}
	a.Fact("witness", said)
	a.Show(view.Witness(said.Verdicts, said.Planted, said.NotChecked)...)
	return a, said.Refusal()
}
