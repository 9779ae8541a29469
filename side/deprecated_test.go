package side

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// echoEndpoint fails every call with the method's name and argument.
type echoEndpoint struct{ traits StoreTraits }

func echo(method string, argument any) error { return fmt.Errorf("%s %v", method, argument) }

func (e echoEndpoint) Traits() StoreTraits                       { return e.traits }
func (echoEndpoint) Ref(at Location, _ Access) (Ref, error)      { return Ref{}, echo("Ref", at) }
func (echoEndpoint) CurrentRef(a Access) (Ref, error)            { return Ref{}, echo("CurrentRef", a) }
func (echoEndpoint) Install(context.Context) error               { return errors.New("Install") }
func (echoEndpoint) Retire(_ context.Context, to Location) error { return echo("Retire", to) }
func (echoEndpoint) MoveBack(context.Context) error              { return errors.New("MoveBack") }
func (echoEndpoint) Unfence(_ context.Context, id string) error  { return echo("Unfence", id) }
func (echoEndpoint) CleanUp(context.Context) error               { return errors.New("CleanUp") }

func (echoEndpoint) FindOccupant(context.Context) (string, error) {
	return "", errors.New("FindOccupant")
}

func (echoEndpoint) RecordSetAside(_ context.Context, at Location) error {
	return echo("RecordSetAside", at)
}

func (echoEndpoint) Fence(_ context.Context, id string, _ func() error) error {
	return echo("Fence", id)
}

func (echoEndpoint) CopyInto(_ context.Context, request CopyRequest) (authority.Lineage, error) {
	return authority.Lineage{}, echo("CopyInto", request.Through)
}

// adaptBothWays returns e as a Store: directly, and through a caller's wrapper.
func adaptBothWays(e Endpoint) []Store {
	wrapper := struct{ Store }{storeAdapter{e}}
	return []Store{storeAdapter{e}, storeAdapter{asEndpoint(wrapper)}}
}

func TestStoreMethodsReachTheirSuccessors(t *testing.T) {
	ctx := t.Context()
	errorOf := func(_ any, err error) error { return err }
	for _, store := range adaptBothWays(echoEndpoint{}) {
		for want, err := range map[string]error{
			"Ref 1":            errorOf(store.Ref(Staged, AccessLive)),
			"CurrentRef 2":     errorOf(store.Now(AccessWrite)),
			"FindOccupant":     errorOf(store.Taken(ctx)),
			"CopyInto 7":       errorOf(store.Load(ctx, CopyRequest{Through: 7})),
			"Fence a":          store.Close(ctx, "a", nil),
			"Install":          store.Enter(ctx),
			"Retire 2":         store.Leave(ctx, Retired),
			"RecordSetAside 3": store.List(ctx, Quarantine),
			"MoveBack":         store.Return(ctx),
			"Unfence b":        store.Open(ctx, "b"),
			"CleanUp":          store.Settle(ctx),
		} {
			assert.EqualError(t, err, want)
		}
	}
}

func TestTraitsKeepTheirMeanings(t *testing.T) {
	for want, traits := range map[Traits]StoreTraits{
		{Follows: true}: {CanReadLive: true},
		{Ahead: true}:   {CanPreCopy: true},
		{Files: true}:   {IsMarkdown: true},
		{Bare: true}:    {HasNoFence: true},
		{Fixed: true}:   {InServer: true},
	} {
		for _, store := range adaptBothWays(echoEndpoint{traits}) {
			assert.Equal(t, want, store.Traits())
		}
	}
}

// Return, GoesOn and AwaitServer would otherwise skip their work for this kind of store.
func TestOwnStoreKeepsItsConcreteType(t *testing.T) {
	m := &manifest.Manifest{Target: manifest.Binding{Kind: authority.KindPostgreSQL}}
	assert.IsType(t, postgresStore{}, asEndpoint(new(Goal).Store(m, Target)))
}

func TestMarkdownStoreKeepsItsFurtherMethods(t *testing.T) {
	m := &manifest.Manifest{Source: manifest.Binding{Kind: authority.KindLegacy}}
	store := new(Goal).Store(m, Source)
	assert.Implements(t, new(interface{ KeepAhead() error }), store)
	assert.IsType(t, markdownStore{}, asEndpoint(store))
}
