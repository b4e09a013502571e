package bridge

// DefaultIDFact returns the fact that gives an imported bridge the default client ID that it had
// in another broker; see chooseClientID.
func DefaultIDFact(clientID string) string { return fact{kind: factDefaultID, text: clientID}.String() }
