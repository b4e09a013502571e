package admin

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

var update = flag.Bool("update", false, "rewrite testdata/operations.txt")

// declaration is a remote without its type parameters.
type declaration struct {
	name    string
	right   operator.Right
	in, out reflect.Type
	decode  func(output string) error
}

func (op remote[In, Out]) declaration() declaration {
	return declaration{op.name, op.right, reflect.TypeFor[In](), reflect.TypeFor[Out](), func(output string) error {
		_, err := op.decode(member{}, peers.Answer{Output: []byte(output)})
		return err
	}}
}

func declarations() (all []declaration) {
	for _, op := range remoteOperations() {
		all = append(all, op.(interface{ declaration() declaration }).declaration())
	}
	return all
}

func TestOperationsNeedTheRightsOfTheirRoutes(t *testing.T) {
	routes := map[string]string{
		opLocateClient.name: "get /client", opShowClient.name: "get /client",
		opDisconnect.name: "post /client/disconnect", opEndSession.name: "delete /client",
		opPermissions.name: "get /client", opPresence.name: "get /clients",
		opDeleteSessions.name: "post /sessions/delete",
		opEvidence.name:       "get /explain", opExplain.name: "get /explain", opReceivers.name: "get /topic",
		opConnections.name: "get /clients", opTop.name: "get /clients/top", opGroups.name: "get /groups",
		opBridges.name: "get /bridges", opDiscardSetAside.name: "delete /bridge/set-aside",
		opStartTrace.name: "post /follow", opStopTrace.name: "delete /follow", opTraces.name: "get /follow",
		opEvents.name: "get /events", opLogLevel.name: "post /log-level", opSharedSettings.name: "get /nodes",
		opStanding.name: "get /nodes", opDrain.name: "post /nodes/drain", opCancelDrain.name: "delete /nodes/drain",
		opStorage.name: "get /storage", opQueues.name: "get /queues", opSeries.name: "get /history", opTopTopics.name: "get /topics/top",
	}
	var document struct {
		Paths map[string]map[string]struct {
			Roles []operator.Role `json:"x-roles"`
		}
	}
	text, err := os.ReadFile("../../../docs/openapi.json")
	testutil.Must(t, err)
	testutil.Must(t, json.Unmarshal(text, &document))

	if len(routes) != len(declarations()) {
		t.Errorf("%d names for %d operations", len(routes), len(declarations()))
	}
	for _, op := range declarations() {
		method, path, _ := strings.Cut(routes[op.name], " ")
		for _, role := range []operator.Role{operator.Viewer, operator.Publisher, operator.Provisioner, operator.Operator} {
			if role.May(op.right) != slices.Contains(document.Paths[path][method].Roles, role) {
				t.Errorf("%s and the route %q differ for the role %s", op.name, routes[op.name], role)
			}
		}
	}
}

// Nodes of consecutive releases ask each other, so lines may only be added to the file.
func TestFormatOfOperations(t *testing.T) {
	const path = "testdata/operations.txt"
	lines := listFields("result", reflect.TypeFor[remoteResult[struct{}]]())
	lines = append(lines, fmt.Sprintf("result.error.Kind invalid=%d notFound=%d conflict=%d unavailable=%d",
		Invalid, NotFound, Conflict, Unavailable))
	for _, op := range declarations() {
		lines = slices.Concat(lines, listFields(op.name+" in", op.in), listFields(op.name+" out", op.out))
	}
	got := strings.Join(lines, "\n") + "\n"
	if *update {
		testutil.Must(t, os.WriteFile(path, []byte(got), 0o600))
	}

	want, err := os.ReadFile(path)
	testutil.Must(t, err)
	if got != string(want) {
		t.Errorf("%s is out of date; run this test with -update, and check that no field was removed, or can hold a secret", path)
	}
	for _, forbidden := range []string{"payload", "preview", "password", "secret", "token", "[] uint8", " interface"} {
		if strings.Contains(strings.ToLower(got), forbidden) {
			t.Errorf("%s has a field with %q", path, forbidden)
		}
	}
}

// listFields returns the path and the type of each value in the JSON of a type.
func listFields(path string, typ reflect.Type) (lines []string) {
	switch kind := typ.Kind(); {
	case kind == reflect.Pointer:
		return listFields(path, typ.Elem())
	case typ == reflect.TypeFor[NodeCoverage](): // only the asking node sets it
		return nil
	case typ.Implements(reflect.TypeFor[json.Marshaler]()):
		return []string{path + " " + typ.String()}
	case kind == reflect.Slice:
		return listFields(path+"[]", typ.Elem())
	case kind == reflect.Map:
		return listFields(path+".*", typ.Elem())
	case kind != reflect.Struct || typ.NumField() == 0:
		return []string{path + " " + kind.String()}
	}

	for _, f := range reflect.VisibleFields(typ) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.IsExported() && !f.Anonymous && name != "-" {
			lines = append(lines, listFields(path+"."+cmp.Or(name, f.Name), f.Type)...)
		}
	}
	return lines
}

func TestMalformedAnswerIsNoAnswer(t *testing.T) {
	for _, op := range declarations() {
		outputs := []string{``, `[]`, `{"value":"text"}`, `{"error":{}}`, `{"error":{"Kind":99}}`}
		if op.out.Kind() != reflect.Slice {
			outputs = append(outputs, `null`, `{}`, `{"value":null}`)
		}
		want := "no answer from another node"
		if op.right != operator.View {
			want = "the outcome is unknown"
		}

		for _, output := range outputs {
			if e, ok := errors.AsType[*Error](op.decode(output)); !ok || e.Title != want {
				t.Errorf("%s with the answer %s: %v", op.name, output, e)
			}
		}
	}
}

func TestEvidenceOfManyNodesFitsIntoRequest(t *testing.T) {
	const nodes = 25
	for size, wantAll := range map[int]bool{5000: true, 20_000: false} {
		answers := slices.Repeat([]answer[evidence]{{value: evidence{Unnamed: strings.Repeat("x", size)}}}, nodes)
		q := explainRequest{Client: "pump"}.withEvidence(answers, 1)
		_, coverage := cover(nodes, answers)
		if jsonSize(q) > maxAskedListBytes || coverage.Complete != wantAll || len(coverage.Nodes) != len(q.Others)+1 {
			t.Errorf("%d bytes each: the request has %d nodes and %d bytes; %s", size, len(q.Others), jsonSize(q), coverage.Note)
		}
	}
}
