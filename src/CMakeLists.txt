# SPDX-License-Identifier: MIT
# One static library per room; a room links only to rooms below it (tests/house/include_direction.py checks the includes).
# The sub-folders of a room are part of its library.
set(generated ${CMAKE_CURRENT_BINARY_DIR}/generated)
klock_embed_scripts(${CMAKE_CURRENT_SOURCE_DIR}/store/redis/scripts ${generated}/store/redis/schema/scripts.hpp)
klock_embed_completions(${PROJECT_SOURCE_DIR}/completions ${generated}/cli/completion_scripts.hpp)
file(CONFIGURE OUTPUT ${generated}/cli/version.hpp CONTENT
     "#pragma once\n\nnamespace klock {\ninline constexpr const char* k_version = \"${PROJECT_VERSION}\";\n}\n")

if(KLOCK_STATIC)
  add_compile_options(-fno-pie -ffunction-sections -fdata-sections)
endif()

# Errors are values, and the code that would clean up after an exception takes much of the compiler's time. Only these
# files need exceptions: CLI11 throws, and main() reports what a library has thrown.
add_compile_options(-fno-exceptions)
set_source_files_properties(cli/app.cpp main.cpp PROPERTIES COMPILE_OPTIONS -fexceptions SKIP_PRECOMPILE_HEADERS ON)

klock_precompile(klock_headers)

function(klock_room room)
  string(REPLACE "/" "_" target klock_${room})
  if(room STREQUAL store)  # its sub-folders are rooms of their own
    file(GLOB sources CONFIGURE_DEPENDS store/*.cpp)
  else()
    file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${room}/*.cpp)
  endif()
  add_library(${target} STATIC ${sources})
  target_include_directories(${target} PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} ${generated})
  target_link_libraries(${target} PUBLIC ${ARGN})
  target_precompile_headers(${target} REUSE_FROM klock_headers)
endfunction()

klock_room(util PkgConfig::libmd PkgConfig::libutf8proc Threads::Threads)
klock_room(proc klock_util)
klock_room(config klock_util)
klock_room(net klock_config OpenSSL::SSL)
klock_room(lease klock_util nlohmann_json::nlohmann_json)
klock_room(holder klock_lease klock_proc)
klock_room(output klock_lease nlohmann_json::nlohmann_json)
klock_room(supervise klock_proc)
klock_room(flock klock_proc)
klock_room(store/local klock_holder)
klock_room(store/redis klock_lease klock_net PkgConfig::hiredis)
klock_room(store/redlock klock_store_redis)
klock_room(store/rules klock_lease)
klock_room(store/postgres klock_store_rules klock_net klock_libpq)
klock_room(store klock_store_local klock_store_redis klock_store_redlock klock_store_postgres)
klock_room(journal klock_lease)
klock_room(app klock_store klock_flock klock_supervise klock_output klock_journal)
klock_room(commands klock_app)
klock_room(cli klock_commands)

if(KLOCK_STATIC_LIBPQ)
  target_compile_definitions(klock_store_postgres PRIVATE KLOCK_STATIC_LIBPQ)
endif()

add_executable(klock main.cpp)
set_target_properties(klock PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
target_link_libraries(klock PRIVATE klock_cli)
if(KLOCK_STATIC)
  target_compile_definitions(klock_net PRIVATE KLOCK_STATIC)
  # A start is mostly page faults and relocations: everything is linked in, at fixed addresses. Nothing here needs
  # the name service's modules (net/lookup.hpp).
  target_link_options(klock PRIVATE -static -no-pie -Wl,--gc-sections -Wl,-O1 -Wl,-z,noseparate-code
                      -Wl,--wrap=OPENSSL_cpuid_setup)  # net/tls_context.cpp
  set(hot ${PROJECT_SOURCE_DIR}/packaging/hot_sections.ld)
  include(CheckLinkerFlag)
  check_linker_flag(CXX "-static;LINKER:-T,${hot}" KLOCK_LINKER_ORDERS_SECTIONS)
  if(KLOCK_LINKER_ORDERS_SECTIONS)
    target_link_options(klock PRIVATE LINKER:-T,${hot} LINKER:-Map,$<TARGET_FILE:klock>.map)
    set_target_properties(klock PROPERTIES LINK_DEPENDS ${hot})
  endif()
  foreach(library hiredis libmd libutf8proc)
    find_library(${library}_static lib${${library}_LIBRARIES}.a REQUIRED)
    set_target_properties(PkgConfig::${library} PROPERTIES INTERFACE_LINK_LIBRARIES ${${library}_static})
  endforeach()
  # std::ios_base::Init, made and destroyed: cli/app.cpp
  target_link_options(klock PRIVATE -Wl,--wrap=_ZNSt8ios_base4InitC1Ev,--wrap=_ZNSt8ios_base4InitD1Ev)
endif()
