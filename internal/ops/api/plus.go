package api

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

// readPlusSigns handles a query such as filter=fleet/+/temp. In a query, + stands for a space, so
// that filter would silently match nothing.
//
// A + that is a whole level is read as the wildcard if the request only reads. It is refused in a
// topic name, and in a request that changes something. Any other + remains a space, because that is
// how libraries encode a topic such as "living room". They also encode the slashes, so they are not
// affected even if a level consists of a space.
func readPlusSigns(ctx huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(ctx)
	pairs := strings.Split(r.URL.RawQuery, "&")
	for i, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		isFilter := name == "filter" || name == "subscription"
		isTopic := name == "topic" || name == "name" || name == "prefix"
		levels := strings.Split(value, "/")
		if (!isFilter && !isTopic) || !slices.Contains(levels, "+") {
			continue
		}
		if isTopic || r.Method != http.MethodGet {
			hint := "write %2B for the wildcard, or %20 for a space"
			if isTopic {
				hint = "this parameter takes no wildcards; write %20 for a space"
			}
			(&Fault{
				Title: "a + in the query is ambiguous", Status: http.StatusBadRequest, Detail: fmt.Sprintf("%.200s", pair), Hint: hint,
			}).write(w)
			return
		}
		for j, level := range levels {
			if level == "+" {
				levels[j] = "%2B"
			}
		}
		pairs[i] = name + "=" + strings.Join(levels, "/")
	}
	r.URL.RawQuery = strings.Join(pairs, "&")
	next(ctx)
}
