package model

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// With "world validate", the local broker runs inside a program whose function Validate refuses
// the payloads of one size. These rules follow docs/guides/go.md.

const invalidSize = 77

func (g *generator) addValidation() {
	for i, s := range g.script {
		switch verb := s.verb(); {
		case verb == "world":
			g.script[i] = append(s, "validate")
		case (verb == "publish" || verb == "inject" || (verb == "connect" && s.has("will"))) && s.text("size") == "" && g.chance(15):
			g.script[i] = slices.Insert(s, min(len(s), 2), fmt.Sprint("size=", invalidSize))
		}
	}
}

// validator returns the function of a node, or nil. While the authorization server is broken, the
// function cannot decide about every third message, so that others follow an undecided one.
func (p *process) validator() auth.Validator {
	if !p.w.setup.has("validate") || p.site != p.w.sites[0] {
		return nil
	}
	return auth.ValidateBy(func(_ context.Context, _ *auth.Request, m *auth.Content) error {
		switch {
		case len(m.Payload) >= idDigits && m.Payload[idDigits-1]%3 == 0 && p.w.access.isBroken():
			return auth.ErrFunctionUnavailable
		case len(m.Payload) == invalidSize:
			return errors.New("invalid size")
		}
		return nil
	})
}

// isInvalid reports whether the function refuses m. It sees neither the operator's messages nor
// those that the bridge brings in.
func (o *oracle) isInvalid(m *message) bool {
	return o.setup.has("validate") && m.size == invalidSize && m.from.site == o.sites[0] && (m.via != nil || m.willOf != nil)
}
