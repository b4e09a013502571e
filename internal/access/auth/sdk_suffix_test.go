package auth

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestSuffixOfAWSSDKHasItsOwnHint(t *testing.T) {
	hash, err := HashPassword("secret", 1)
	testutil.Must(t, err)
	methods := []Method{
		{LoginFile, fileWith(t, hash)},
		{LoginUsers, NewUsers(userMap{"pump": {hash}}, "")},
		{LoginAnonymous, &Anonymous{OnlyWithoutCredentials: true}},
	}
	for name, want := range map[string]string{
		"pump?SDK=Python&Version=1.4.9":             sdkSuffixHint,
		"pump?site=north&SDK=PythonV2&Version=1.22": sdkSuffixHint,
		"?SDK=Java&Version=1.3":                     sdkSuffixHint,
		"pump?site=north":                           NotKnown.Hint(),
		"SDK=pump":                                  NotKnown.Hint(),
	} {
		request := &Request{HasUsername: true, Username: name, HasPassword: true, Password: []byte("secret")}
		for _, m := range methods {
			who, result := NewChain(m).Authenticate(request)
			if hint := HintOf(who.Err, result.Hint()); result != NotKnown || hint != want {
				t.Errorf("%s, user %q: result %d with the hint %q, want %q", m.Name, name, result, hint, want)
			}
			if want == sdkSuffixHint && who.Err.Error() == "" {
				t.Errorf("%s, user %q: the error has no text", m.Name, name)
			}
		}
	}
}

// A server may expect the suffix, as AWS's own does.
func TestSuffixOfAWSSDKIsNotRefused(t *testing.T) {
	chain := NewChain(Method{LoginAnonymous, &Anonymous{}})
	who, result := chain.Authenticate(&Request{HasUsername: true, Username: "pump?SDK=Python"})
	if result != Allowed || who.Err != nil {
		t.Errorf("result %d: %v", result, who.Err)
	}
}
