package api

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

// checkQuery refuses a query of which huma would ignore a part, because a request that loses a
// filter selects more than was meant.
func (o *operation) checkQuery(ctx huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(ctx)
	if err := o.validateQuery(r.URL.RawQuery, ctx.Operation().Parameters); err != nil {
		(&Fault{
			Title: "the query is invalid", Status: http.StatusUnprocessableEntity, Detail: err.Error(),
			Hint: "give each parameter one value or leave it out; write a percent sign as %25, and a semicolon as %3B",
		}).write(w)
		return
	}

	// huma reads a semicolon as a part of the value, but then does not notice an unknown name.
	r.URL.RawQuery = strings.ReplaceAll(r.URL.RawQuery, ";", "%3B")
	next(ctx)
}

func (o *operation) validateQuery(raw string, params []*huma.Param) error {
	query, err := url.ParseQuery(strings.ReplaceAll(raw, ";", "%3B"))
	if err != nil {
		return err
	}
	for _, p := range params {
		switch isList := p.Schema.Type == huma.TypeArray; {
		case isList && strings.Contains(raw, ";"):
			return errors.New("a semicolon does not separate values")
		case !isList && len(slices.Compact(query[p.Name])) > 1:
			return fmt.Errorf("%s has several different values", p.Name)
		}
	}
	return o.validateEmptyValues(raw, params)
}

// validateEmptyValues refuses an empty parameter, which huma would take for an absent one. It is
// usually an unset variable, and must not select more than was meant, or something else.
func (o *operation) validateEmptyValues(raw string, params []*huma.Param) error {
	for pair := range strings.SplitSeq(raw, "&") {
		escaped, value, hasEquals := strings.Cut(pair, "=")
		name, _ := url.QueryUnescape(escaped) // the caller has parsed the query
		i := slices.IndexFunc(params, func(p *huma.Param) bool { return p.Name == name })
		switch {
		case value != "", i < 0, o.allowsEmpty(name):
		case !hasEquals && params[i].Schema.Type == huma.TypeBoolean: // ?offline means true
		default:
			return fmt.Errorf("%s is empty", name)
		}
	}
	return nil
}

// allowsEmpty reports whether a parameter is the filter or the cursor of a mere listing.
func (o *operation) allowsEmpty(name string) bool {
	return o.method == http.MethodGet && name != "node" && !slices.Contains(o.notEmpty, name)
}
