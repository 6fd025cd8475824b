//! Controls about what lies where in a file: FSCTL_SET_ZERO_DATA, FSCTL_SET_SPARSE and FSCTL_QUERY_ALLOCATED_RANGES (MS-FSA 2.1.5.10.39,
//! 2.1.5.10.36, 2.1.5.10.23).

use super::Output;
use crate::ntstatus::status;
use crate::open::Open;
use crate::request::Context;
use crate::wire::NtStatus;
use crate::wire::ioctl::IoctlRequest;

/// FILE_ALLOCATED_RANGE_BUFFER, in bytes (MS-FSCC 2.3.52).
const RANGE_BYTES: usize = 16;

/// Two numbers as the input of either control begins: neither may be negative.
fn pair(input: &[u8]) -> Result<(u64, u64), NtStatus> {
    let (numbers, _) = input.as_chunks::<8>();
    let &[first, second, ..] = numbers else { return Err(NtStatus::INVALID_PARAMETER) };
    let number = |bytes| u64::try_from(i64::from_le_bytes(bytes)).map_err(|_| NtStatus::INVALID_PARAMETER);
    Ok((number(first)?, number(second)?))
}

/// FSCTL_SET_ZERO_DATA: from the one offset up to the other all bytes are zero. The file gets no longer by it.
pub(super) async fn zero(context: &mut Context, open: &Open, input: &[u8]) -> Result<Vec<u8>, NtStatus> {
    let (from, to) = pair(input)?;
    open.zero(&mut context.caller()?, from, to).await.map_err(status)?;
    Ok(Vec::new())
}

/// FSCTL_SET_SPARSE: whether the file may have holes; without a word it may (MS-FSA 2.1.5.10.36).
pub(super) async fn set_sparse(context: &mut Context, open: &Open, input: &[u8]) -> Result<Vec<u8>, NtStatus> {
    open.set_sparse(&mut context.caller()?, input.first().is_none_or(|flag| *flag != 0)).await.map_err(status)?;
    Ok(Vec::new())
}

/// FSCTL_QUERY_ALLOCATED_RANGES: which parts of a range may hold something else than zeroes. As many as there is room for are told.
pub(super) async fn allocated(context: &mut Context, open: &Open, request: &IoctlRequest<'_>) -> Result<Output, NtStatus> {
    let (from, length) = pair(request.input)?;
    let room = request.max_output as usize / RANGE_BYTES;
    let found = open.allocated_ranges(&mut context.caller()?, from, length, room + 1).await.map_err(status)?;
    if room == 0 && !found.is_empty() {
        return Err(NtStatus::BUFFER_TOO_SMALL);
    }
    let status = if found.len() > room { NtStatus::BUFFER_OVERFLOW } else { NtStatus::SUCCESS };
    let told = found.iter().take(room).flat_map(|(from, length)| [from.to_le_bytes(), length.to_le_bytes()]);
    Ok(Output { status, bytes: told.flatten().collect() })
}

#[cfg(test)]
mod tests {
    use super::pair;
    use crate::wire::NtStatus;

    #[test]
    fn numbers_of_controls_are_not_negative() {
        let both = |first: i64, second: i64| [first.to_le_bytes(), second.to_le_bytes()].concat();
        assert_eq!(pair(&both(3, i64::MAX)), Ok((3, i64::MAX.unsigned_abs())));
        let more = [both(3, 4), vec![9; 5]].concat();
        assert_eq!(pair(&more), Ok((3, 4)), "what follows is not looked at");
        for wrong in [both(-1, 4), both(3, i64::MIN), both(3, 4)[..15].to_vec(), Vec::new()] {
            assert_eq!(pair(&wrong), Err(NtStatus::INVALID_PARAMETER));
        }
    }
}
