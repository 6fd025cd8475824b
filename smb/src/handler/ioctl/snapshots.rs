//! FSCTL_SRV_ENUMERATE_SNAPSHOTS (MS-SMB2 2.2.32.2, 3.3.5.15.1).

use crate::ntstatus::status;
use crate::open::Open;
use crate::request::Context;
use crate::wire::NtStatus;

/// The three numbers before the labels, and the shortest answer.
const HEADER_BYTES: usize = 12;
const BYTES_MIN: usize = 16;

pub(super) async fn list(context: &mut Context, open: &Open, max_output: u32) -> Result<Vec<u8>, NtStatus> {
    if (max_output as usize) < BYTES_MIN {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    Ok(encode(&open.snapshot_times(&mut context.caller()?).await.map_err(status)?, max_output as usize))
}

/// With too little room, the answer has only the number of snapshots and the room that their labels need.
fn encode(times: &[i64], room: usize) -> Vec<u8> {
    let label = |seconds: &i64| Some(chrono::DateTime::from_timestamp(*seconds, 0)?.format("@GMT-%Y.%m.%d-%H.%M.%S\0").to_string());
    let labels: Vec<String> = times.iter().filter_map(label).collect();
    let array: Vec<u8> = labels.concat().encode_utf16().chain([0]).flat_map(u16::to_le_bytes).collect();
    let fits = HEADER_BYTES + array.len() <= room;
    let numbers = [labels.len(), if fits { labels.len() } else { 0 }, array.len()];
    let mut bytes = numbers.map(|number| u32::try_from(number).unwrap_or(u32::MAX).to_le_bytes()).concat();
    bytes.extend(array.into_iter().filter(|_| fits));
    bytes.resize(bytes.len().max(BYTES_MIN), 0);
    bytes
}

#[cfg(test)]
mod tests {
    use super::encode;

    #[test]
    fn labels_are_sent_only_if_all_fit() {
        let whole = encode(&[1_446_320_430, 0], 114);
        assert_eq!(whole[..12], [2, 0, 0, 0, 2, 0, 0, 0, 102, 0, 0, 0]);
        let text: String = whole[12..].iter().step_by(2).map(|byte| char::from(*byte)).collect();
        assert_eq!(text, "@GMT-2015.10.31-19.40.30\0@GMT-1970.01.01-00.00.00\0\0");
        assert_eq!(encode(&[1_446_320_430, 0], 113), [2, 0, 0, 0, 0, 0, 0, 0, 102, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(encode(&[], 16), [0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0]);
    }
}
