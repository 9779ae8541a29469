package reason

import "testing"

func TestPoliciesFitTheirClass(t *testing.T) {
	for _, e := range registered {
		if (e.ByRecord || e.Conditional) && e.Class != Acceptable {
			t.Errorf("%s has a rule for its acceptance, but is a %s", e.Code, e.Class)
		}
		if (e.OfLoopX || e.OfPromotion || e.PlanFlags != nil) && e.Class != Acceptable && e.Class != Hold {
			t.Errorf("%s has the policy of a hold, but is a %s", e.Code, e.Class)
		}
	}
}
