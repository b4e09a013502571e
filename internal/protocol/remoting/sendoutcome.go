package remoting

import "strings"

// SendOutcome is what a refusal says of the messages of a send.
type SendOutcome uint8

// Outcomes of a send. After the first two the messages may be in the log: a sender that repeats them says so. After all others the log has none of them.
const (
	Unexplained     SendOutcome = iota // the reason is not known: it may last, and one message of several may be the cause
	MaybeAppended                      // all, some or none are in the log; the broker may take them when they are sent again
	Busy                               // the broker has too much to do now
	Unavailable                        // the broker takes no messages now
	Forbidden                          // access control or the permission of the topic is in the way
	NoQueue                            // the broker has no such topic or queue
	TooLarge                           // a message, or the request as a whole
	MessageRefused                     // a message of the request is not one that the topic takes
	LightQueuesFull                    // only a light queue: the broker takes the message without it
)

// answers is every answer of a broker that refuses a send, from 4.9.7 to 5.5.0. The first row that fits counts. The other answers are a SendStatus: the
// messages are in the log.
//
// Remarks are matched at their beginning, since further on they have names that clients chose.
var answers = [...]struct {
	code    int32
	remark  string // how it begins; "": as it likes
	outcome SendOutcome
}{
	// NettyRemotingAbstract.processRequestCommand, before the request has a thread: [REJECTREQUEST], [OVERLOAD]. BrokerFastFailure, which takes it
	// out of the queue: [TIMEOUT_CLEAN_QUEUE], [PCBUSY_CLEAN_QUEUE].
	//
	// OS_PAGE_CACHE_BUSY has code 1 up to 5.1, later 2. Most brokers answer it before the append (4.9 DefaultMessageStore.checkStoreStatus, 5.x
	// HookUtils.checkBeforePutMessage). DLedgerCommitLog also answers it when a part of a batch was appended, and in 4.9 when the leader has
	// appended all and no quorum has acknowledged it.
	{CodeSystemBusy, "[PC_SYNCHRONIZED]", MaybeAppended},
	{CodeSystemError, "[PC_SYNCHRONIZED]", MaybeAppended},
	{CodeSystemBusy, "", Busy},
	{CodeFlowControl, "", Busy}, // proxies

	// SERVICE_NOT_AVAILABLE: disk full, store shut down, a slave. Brokers check it before the append; DLedger answers NOT_LEADER and DISK_FULL only
	// before it, too.
	{CodeServiceNotAvailable, "", Unavailable},
	{CodeGoAway, "", Unavailable},                                      // NettyRemotingAbstract from 5.3.2 on: the broker is stopping
	{CodeSystemError, "broker unable to service, until ", Unavailable}, // SendMessageProcessor.preSend: startAcceptSendRequestTimeStamp
	{CodeSystemError, "create mapped file failed", Unavailable},        // CommitLog: no file to append to

	// IN_SYNC_REPLICAS_NOT_ENOUGH, from 5.0 on. CommitLog answers it before the append, DLedgerCommitLog after it (WAIT_QUORUM_ACK_TIMEOUT).
	{CodeSystemError, "in-sync replicas not enough", MaybeAppended},
	// UNKNOWN_ERROR: writing to a file failed, the store took longer than it may (DefaultMessageStore.waitForPutResult), or a DLedger leader lost its
	// term after the append (TERM_CHANGED).
	{CodeSystemError, "UNKNOWN_ERROR", MaybeAppended},
	{CodeSystemError, "store putMessage return null", MaybeAppended},

	// Access control of 5.x answers with a code, that of 4.9 to 5.2 (PlainPermissionManager) with an exception; both before anything else. The code is
	// also that of brokerPermission and of topics nobody may send to (AbstractSendMessageProcessor.msgCheck).
	{CodeNoPermission, "", Forbidden},
	{CodeSystemError, "org.apache.rocketmq.acl.common.AclException", Forbidden},

	// AbstractSendMessageProcessor.msgCheck: with code 1 up to 5.1, later 29.
	{CodeTopicNotExist, "", NoQueue},
	{CodeInvalidParameter, "", NoQueue},
	{CodeSystemError, "request queueId[", NoQueue},
	{CodeSystemError, "The specified topic", NoQueue}, // TopicValidator
	{CodeNotLeaderForQueue, "", NoQueue},              // TopicQueueMappingManager: a static topic's queue is at another broker

	// MESSAGE_ILLEGAL and PROPERTIES_SIZE_EXCEEDED have one remark, whose beginning is the same for all versions; others have the code with another one,
	// as for a message without KEYS to a topic with cleanup.policy=COMPACTION. A batch above maxMessageSize has code 13 in 4.9
	// (DefaultMessageStore.checkMessages), later it is an exception of the encoder's (MessageExtEncoder, DLedgerCommitLog.MessageSerializer).
	{CodeMessageIllegal, "the message is illegal, maybe msg body or properties length", TooLarge},
	{CodeMessageIllegal, "", MessageRefused},
	{CodeSystemError, "java.lang.RuntimeException: message body size exceeded", TooLarge},
	{CodeSystemError, "java.lang.RuntimeException: message size exceeded", TooLarge},
	{CodeNotSupported, "", MessageRefused},

	// HookUtils.handleLmqQuota, 5.5 with enableLmqQuota=true. Before that brokers have the answer, with code 1, and never give it.
	{CodeLMQQuotaExceeded, "", LightQueuesFull},
	{CodeSystemError, "[LMQ_CONSUME_QUEUE_NUM_EXCEEDED]", LightQueuesFull},
}

// Outcome is what the answer to a send says of its messages. Busy, Unavailable and Forbidden mean the same in the answer to any request.
func (e *ResponseError) Outcome() SendOutcome {
	for i := range answers {
		if a := &answers[i]; a.code == e.Code && strings.HasPrefix(e.Remark, a.remark) {
			return a.outcome
		}
	}
	return Unexplained // most of all exceptions of the broker's, which have code 1 and may come after the append
}
