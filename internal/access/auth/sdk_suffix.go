package auth

import (
	"cmp"
	"strings"
)

const sdkSuffixHint = "the AWS IoT SDK has appended ?SDK=... to the user name; turn off its metrics, see docs/reference/libraries.md"

// explainSDKSuffix adds a hint to err, the reason why no method knows a client, if the user name
// carries the metrics of an AWS IoT Device SDK, as in "pump-7?SDK=Python&Version=1.4.9". If the
// name already has a query, the SDK extends it.
func explainSDKSuffix(username string, err error) error {
	_, query, _ := strings.Cut(username, "?")
	if !strings.HasPrefix(query, "SDK=") && !strings.Contains(query, "&SDK=") {
		return err
	}
	return &HintError{Err: cmp.Or(err, errNoSuchUser), Hint: sdkSuffixHint}
}
