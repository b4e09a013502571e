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

	// A name without an equals sign, as in ?offline, has the value true.
	isEmpty := func(name string) bool { return strings.Contains("&"+raw+"&", "&"+name+"=&") }
	isSet := func(name string) bool { return query.Get(name) != "" }
	for _, group := range o.filters {
		if i := slices.IndexFunc(group, isEmpty); i >= 0 && !slices.ContainsFunc(group, isSet) {
			return fmt.Errorf("%s is empty, which would match everything", group[i])
		}
	}
	return nil
}
