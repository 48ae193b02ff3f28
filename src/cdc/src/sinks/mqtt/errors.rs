//! Describes a broker's rejections with their reason codes (MQTT 5.0, 2.4) and a remedy.

use rumqttc::{ConnectReturnCode, ConnectionError, PubAck, PubAckReason, StateError};

use crate::sinks::{Failure, FailureClass};

const PACKET_TOO_LARGE: u8 = 0x95;
const RATE_TOO_HIGH: u8 = 0x96;
const QUOTA_EXCEEDED: u8 = 0x97;

/// Returns the reason of an acknowledgment that accepts its message.
pub(super) fn check_acknowledgment(ack: PubAck) -> Result<PubAckReason, Failure> {
    let class = match ack.reason {
        PubAckReason::Success | PubAckReason::NoMatchingSubscribers => return Ok(ack.reason),
        PubAckReason::NotAuthorized
        | PubAckReason::TopicNameInvalid
        | PubAckReason::PayloadFormatInvalid
        | PubAckReason::ImplementationSpecificError => FailureClass::Rejected,
        PubAckReason::UnspecifiedError
        | PubAckReason::PacketIdentifierInUse
        | PubAckReason::QuotaExceeded => FailureClass::Transient,
    };
    let text = ack.properties.and_then(|properties| properties.reason_string);
    Err(rejection(class, "rejected a message", ack.reason as u8, text))
}

/// Describes a failure to connect.
pub(super) fn of_handshake(error: &ConnectionError) -> Failure {
    match error {
        ConnectionError::ConnectionRefused(reason)
        | ConnectionError::MqttState(StateError::ConnFail { reason }) => {
            rejection(FailureClass::Down, "rejected the connection", connect_code(*reason), None)
        }
        _ => Failure::down(format!(
            "could not connect: {}; check that the port is that of an MQTT 5 broker, and whether it requires TLS \
             (mqtts://) or a client certificate",
            cause(error)
        )),
    }
}

/// Describes why a connection has ended.
pub(super) fn of_connection(error: &ConnectionError) -> Failure {
    match error {
        ConnectionError::MqttState(
            StateError::OutgoingPacketTooLarge { pkt_size, max }
            | StateError::Deserialization(rumqttc::Error::OutgoingPacketTooLarge { pkt_size, max }),
        ) => {
            let reason = format!(
                "the message is {pkt_size} bytes, but the broker's limit is {max}; raise it (max_packet_size in Mosquitto)"
            );
            Failure::new(FailureClass::Rejected, reason)
        }
        ConnectionError::MqttState(StateError::ServerDisconnect { reason_code, reason_string }) => {
            let code = *reason_code as u8;
            let class =
                if code == PACKET_TOO_LARGE { FailureClass::Rejected } else { FailureClass::Down };
            let failure = rejection(class, "closed the connection", code, reason_string.clone());
            let may_be_the_message = !failure.is_rate_limit;
            failure.ambiguous(may_be_the_message)
        }
        _ => Failure::down(format!("the connection was lost: {}", cause(error))).ambiguous(true),
    }
}

/// The library's other messages may quote a packet.
fn cause(error: &ConnectionError) -> String {
    match error {
        ConnectionError::Io(error)
        | ConnectionError::MqttState(
            StateError::Io(error) | StateError::Deserialization(rumqttc::Error::Io(error)),
        ) => error.to_string(),
        ConnectionError::Timeout(_) | ConnectionError::MqttState(StateError::AwaitPingResp) => {
            "the broker did not respond".to_owned()
        }
        ConnectionError::MqttState(StateError::ConnectionAborted) => {
            "the broker closed the connection".to_owned()
        }
        _ => "the broker's response is not valid MQTT 5".to_owned(),
    }
}

fn rejection(class: FailureClass, action: &str, code: u8, text: Option<String>) -> Failure {
    let reason =
        format!("the broker {action} with reason code {code} ({code:#04x}): {}", remedy(code));
    let is_rate_limit = matches!(code, RATE_TOO_HIGH | QUOTA_EXCEEDED);
    let failure = Failure { is_rate_limit, ..Failure::new(class, reason) };
    text.into_iter().fold(failure, Failure::with_response)
}

fn remedy(code: u8) -> &'static str {
    match code {
        0x84 => "unsupported protocol version; the broker must support MQTT 5",
        0x85 => "invalid client ID; allow the IDs that begin with 'peat'",
        0x86 | 0x8C => "authentication failed; check the sink's user and password",
        0x87 => {
            "not authorized; check the sink's credentials, and the topics that the broker's ACL allows them"
        }
        0x88 | 0x89 | 0x8B => "the broker is busy or shutting down; the sink retries",
        0x8A => "banned; allow the sink's client and user",
        0x8E => {
            "another client has taken over the client ID; a new leader does that, but nothing else should"
        }
        0x90 => "invalid topic; check the broker's limits on the length and the levels of topics",
        PACKET_TOO_LARGE => "packet too large; raise the broker's limit",
        RATE_TOO_HIGH | QUOTA_EXCEEDED | 0x9F => {
            "a quota or rate limit is exceeded; raise it if the lag keeps growing"
        }
        0x99 => "invalid payload; the broker must accept JSON on the sink's topics",
        0x9C | 0x9D => "use another server; update the sink's url",
        _ => "see the broker's log",
    }
}

/// The library doesn't expose these numbers.
fn connect_code(reason: ConnectReturnCode) -> u8 {
    use ConnectReturnCode as Code;
    match reason {
        Code::Success => 0x00,
        Code::UnspecifiedError => 0x80,
        Code::MalformedPacket => 0x81,
        Code::ProtocolError => 0x82,
        Code::ImplementationSpecificError => 0x83,
        Code::UnsupportedProtocolVersion | Code::RefusedProtocolVersion => 0x84,
        Code::ClientIdentifierNotValid | Code::BadClientId => 0x85,
        Code::BadUserNamePassword => 0x86,
        Code::NotAuthorized => 0x87,
        Code::ServerUnavailable | Code::ServiceUnavailable => 0x88,
        Code::ServerBusy => 0x89,
        Code::Banned => 0x8A,
        Code::BadAuthenticationMethod => 0x8C,
        Code::TopicNameInvalid => 0x90,
        Code::PacketTooLarge => PACKET_TOO_LARGE,
        Code::QuotaExceeded => QUOTA_EXCEEDED,
        Code::PayloadFormatInvalid => 0x99,
        Code::RetainNotSupported => 0x9A,
        Code::QoSNotSupported => 0x9B,
        Code::UseAnotherServer => 0x9C,
        Code::ServerMoved => 0x9D,
        Code::ConnectionRateExceeded => 0x9F,
    }
}

#[cfg(test)]
mod tests {
    use rumqttc::PubAckProperties;

    use super::*;

    #[test]
    fn a_quota_is_a_rate_limit_and_the_brokers_text_stays_out_of_the_reason() {
        let properties =
            PubAckProperties { reason_string: Some("content".into()), user_properties: Vec::new() };
        let ack =
            PubAck { pkid: 1, reason: PubAckReason::QuotaExceeded, properties: Some(properties) };
        let failure = check_acknowledgment(ack).unwrap_err();
        assert!(failure.is_rate_limit && failure.class == FailureClass::Transient);
        assert!(failure.reason.contains("151 (0x97)") && !failure.reason.contains("content"));
        assert!(failure.stored_text().contains("content"));
    }
}
