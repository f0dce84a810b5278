//! Converts an enum to and from a protobuf `oneof`, variant by variant.

/// Implements `From` and `TryFrom` between a model enum and a `oneof`. Omitting a variant or a field is a compile error.
///
/// `Enum: Oneof => Message` also converts the message whose only field is that `oneof`, named `kind`, and implements `Field`.
///
/// | Model variant | Write | Protobuf type |
/// |---|---|---|
/// | `Now` | `Now` | `Unit` |
/// | `After(release)` | `After("after")` | any that the value is a `Field` of |
/// | `Thaw { until }` | `Thaw("thaw" => until)` | any that the field is a `Field` of |
/// | `Ask { auto_from }` | `Ask("ask": Ask { auto_from })` | that message, with fields as in `message!` |
///
/// The string is the variant's field name in errors. Write `Variant as WireVariant` if the names differ.
macro_rules! oneof {
    ($($name:ident: $kind:ty $(=> $message:ty)? {
        $($variant:ident $(as $wire:ident)? $(($($payload:tt)*))?),* $(,)?
    })*) => {$(
        // The second name in brackets is that of the wire variant.
        oneof!(@impl $name $kind; $([$variant $($wire)? $variant] ($($($payload)*)?))*);
        $(oneof!(@message $name $message);)?
    )*};
    (@impl $name:ident $kind:ty; $([$variant:ident $wire:ident $($unused:ident)?] $payload:tt)*) => {
        impl From<&tidegate_model::$name> for $kind {
            fn from(value: &tidegate_model::$name) -> Self {
                match value {
                    $(oneof!(@pattern $name $variant inner $payload) => Self::$wire(oneof!(@write inner $payload)),)*
                }
            }
        }

        impl TryFrom<$kind> for tidegate_model::$name {
            type Error = crate::Malformed;

            fn try_from(value: $kind) -> Result<Self, Self::Error> {
                type Wire = $kind;
                Ok(match value {
                    $(Wire::$wire(inner) => oneof!(@read $variant inner $payload),)*
                })
            }
        }
    };
    (@message $name:ident $message:ty) => {
        impl From<&tidegate_model::$name> for $message {
            fn from(value: &tidegate_model::$name) -> Self {
                Self { kind: Some(value.into()) }
            }
        }

        impl TryFrom<$message> for tidegate_model::$name {
            type Error = crate::Malformed;

            fn try_from(value: $message) -> Result<Self, Self::Error> {
                crate::convert::fields::alternative("kind", value.kind)?.try_into()
            }
        }

        message!(@field $name $message);
    };

    (@pattern $name:ident $variant:ident $inner:ident ()) => { tidegate_model::$name::$variant };
    (@pattern $name:ident $variant:ident $inner:ident ($path:literal)) => { tidegate_model::$name::$variant($inner) };
    (@pattern $name:ident $variant:ident $inner:ident ($path:literal => $field:ident)) => {
        tidegate_model::$name::$variant { $field: $inner }
    };
    (@pattern $name:ident $variant:ident $inner:ident
        ($path:literal: $message:ident { $($field:ident $(as $wire:ident)? $(= $absent:expr)?),* })
    ) => { tidegate_model::$name::$variant { $($field),* } };

    (@write $inner:ident ()) => { crate::types::v1::Unit {} };
    (@write $inner:ident ($path:literal $(=> $field:ident)?)) => { message!(@write $inner) };
    (@write $inner:ident ($path:literal: $message:ident { $($field:ident $(as $wire:ident)? $(= $absent:expr)?),* })) => {
        oneof!(@write_fields $message $([$field $($wire)? $field] ($($absent)?))*)
    };
    (@write_fields $message:ident $([$field:ident $wire:ident $($unused:ident)?] ($($absent:expr)?))*) => {
        crate::types::v1::$message { $($wire: message!(@write $field $(, $absent)?)),* }
    };

    (@read $variant:ident $inner:ident ()) => {{
        let crate::types::v1::Unit {} = $inner;
        Self::$variant
    }};
    (@read $variant:ident $inner:ident ($path:literal)) => { Self::$variant(message!(@read $path, $inner)) };
    (@read $variant:ident $inner:ident ($path:literal => $field:ident)) => {
        Self::$variant { $field: message!(@read $path, $inner) }
    };
    (@read $variant:ident $inner:ident
        ($path:literal: $message:ident { $($field:ident $(as $wire:ident)? $(= $absent:expr)?),* })
    ) => { oneof!(@read_fields $variant $inner $path $([$field $($wire)? $field] ($($absent)?))*) };
    (@read_fields $variant:ident $inner:ident $path:literal
        $([$field:ident $wire:ident $($unused:ident)?] ($($absent:expr)?))*
    ) => {
        Self::$variant { $($field: message!(@read concat!($path, ".", stringify!($wire)), $inner.$wire $(, $absent)?)),* }
    };
}
pub(super) use oneof;
